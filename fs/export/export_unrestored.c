// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_unrestored.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/text.h"
#include "fs/export/export_private.h"
#include "fs/volume/volume.h"

static const uint64_t retry_ns = 2000000000;

static void arm(struct export_retries *retries)
{
    struct environment *environment = retries->exports->volume->environment;
    environment_timer_disarm(environment, &retries->timer);
    if (!retries->is_stopped)
        environment_timer_arm(environment, &retries->timer,
                              environment_boot_ns(environment) + retry_ns);
}

static void try_again(struct environment_timer *timer)
{
    struct export_retries *retries = (struct export_retries *)timer;
    struct export_unrestored *entry;
    if (volume_check(retries->exports->volume) != 0)
        return;
    LIST_FOREACH (entry, &retries->all, link) {
        if (entry->is_lost || entry->is_being_tried)
            continue;
        entry->is_being_tried = export_jobs_try_restore(retries->exports, retries->restore,
                                                        &entry->options, &entry->claim);
        if (!entry->is_being_tried)
            arm(retries);
    }
}

void export_retries_init(struct export_retries *retries, struct exports *exports,
                         export_restore_job *restore)
{
    *retries =
        (struct export_retries){.timer.fire = try_again, .exports = exports, .restore = restore};
    LIST_INIT(&retries->all);
}

void export_retries_stop(struct export_retries *retries)
{
    retries->is_stopped = true;
    environment_timer_disarm(retries->exports->volume->environment, &retries->timer);
}

void export_retries_deinit(struct export_retries *retries)
{
    export_retries_stop(retries);
    for (struct export_unrestored *entry = LIST_FIRST(&retries->all), *next; entry != NULL;
         entry = next) {
        next = LIST_NEXT(entry, link);
        free(entry);
    }
}

struct export_unrestored *export_retries_find(const struct export_retries *retries, uint64_t inode,
                                              const char *socket)
{
    struct export_unrestored *entry;
    LIST_FOREACH (entry, &retries->all, link) {
        if (entry->options.inode == inode &&
            (socket == NULL || strcmp(entry->options.path, socket) == 0))
            return entry;
    }
    return NULL;
}

struct export_unrestored *export_retries_find_link(const struct export_retries *retries,
                                                   uint64_t inode, const char *link)
{
    struct export_unrestored *entry;
    LIST_FOREACH (entry, &retries->all, link) {
        if (entry->options.inode == inode && strcmp(entry->options.block, link) == 0)
            return entry;
    }
    return NULL;
}

bool export_retries_will_try(const struct export_retries *retries, uint64_t inode)
{
    const struct export_unrestored *entry;
    LIST_FOREACH (entry, &retries->all, link) {
        if (entry->options.inode == inode && !entry->is_lost)
            return true;
    }
    return false;
}

bool export_retries_note(struct export_retries *retries, const struct export_options *options,
                         const struct disk_claim *claim, bool is_lost, const char *why)
{
    struct export_unrestored *entry = export_retries_find(retries, options->inode, options->path);
    if (entry == NULL) {
        entry = memory_new(sizeof(*entry));
        entry->options = *options;
        entry->claim = *claim;
        LIST_INSERT_HEAD(&retries->all, entry, link);
    }
    bool is_news = strncmp(entry->why, why, sizeof(entry->why) - 1) != 0;
    text_copy(entry->why, sizeof(entry->why), why);
    entry->is_lost = is_lost;
    entry->is_being_tried = false;
    if (!is_lost)
        arm(retries);
    return is_news;
}

void export_retries_forget(struct export_unrestored *entry)
{
    if (entry != NULL)
        LIST_REMOVE(entry, link);
    free(entry);
}
