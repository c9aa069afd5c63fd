// SPDX-License-Identifier: Apache-2.0
// What exports tell about themselves: their state, their counters, and their waiting requests.
#include <errno.h>
#include <string.h>

#include "fs/export/export_private.h"

#include "fs/export/export_block.h"
#include "fs/export/export_migration.h"
#include "fs/export/queue/export_queue.h"
#include "fs/export/vhost/vhost_server.h"
#include "fs/volume/volume.h"

// NULL if no front end has started it yet.
static struct export_queue *queue_at(const struct export *export, unsigned index)
{
    return __atomic_load_n(&export->queues[index], __ATOMIC_ACQUIRE);
}

static enum export_ownership ownership_of(const struct export *export)
{
    if (export->migration != NULL)
        return export_migration_state(export);
    return export->claim.node_id != 0 ? EXPORT_OWNER : EXPORT_UNOWNED;
}

void export_get_status(const struct export *export, struct export_status *status)
{
    *status = (struct export_status){
        .options = &export->options,
        .size_bytes = export->served.disk.block.size_bytes,
        .generation = atomic_load(&export->served.disk.is_standby) ? 0 : export->claim.generation,
        .ownership = ownership_of(export),
        .is_connected = export->server != NULL && vhost_server_is_connected(export->server),
        .client_pid = export->server != NULL ? vhost_server_client_pid(export->server) : 0,
        .core_requests = atomic_load(&export->served.core.requests),
        .waiting_count = atomic_load(&export->served.disk.space.waiting_count),
    };
    export_shares_status(export, status);
    if (export->block != NULL)
        export_block_status(export, status);
    if (status->waiting_count > 0)
        status->waiting_since_s = atomic_load(&export->served.disk.space.waiting_since_s);
    for (unsigned i = 0; i < export_queue_count(export); i++) {
        const struct export_queue *queue = queue_at(export, i);
        if (queue == NULL)
            continue;
        const struct lane_counters *counters = export_queue_counters(queue);
        status->lane_reads += atomic_load(&counters->reads);
        status->lane_writes += atomic_load(&counters->writes);
        status->lane_read_bytes += atomic_load(&counters->read_bytes);
        status->lane_write_bytes += atomic_load(&counters->written_bytes);
        status->lane_errors += atomic_load(&counters->errors);
    }
}

void exports_visit(const struct exports *exports,
                   void (*visit)(void *context, const struct export_status *status), void *context)
{
    const struct export *export;
    struct export_status status;
    LIST_FOREACH (export, &exports->all, link) {
        if (!export_has_server(export))
            continue;
        export_get_status(export, &status);
        visit(context, &status);
    }
}

void exports_visit_unfinished(const struct exports *exports,
                              void (*visit)(void *context, const struct export_options *options),
                              void *context)
{
    const struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        if (!export_has_server(export))
            visit(context, &export->options);
    }
}

int exports_visit_link(const struct exports *exports, const char *link,
                       void (*visit)(void *context, const struct export_status *status),
                       void *context)
{
    const struct export *export;
    struct export_status status;
    LIST_FOREACH (export, &exports->all, link) {
        if (strcmp(export->options.block, link) != 0)
            continue;
        if (!export_has_server(export) || export->is_ending)
            return -EALREADY;
        export_get_status(export, &status);
        visit(context, &status);
    }
    return 0;
}

void exports_visit_unrestored(const struct exports *exports,
                              void (*visit)(void *context, const struct export_options *options,
                                            bool is_lost, const char *why),
                              void *context)
{
    const struct export_unrestored *entry;
    LIST_FOREACH (entry, &exports->retries.all, link)
        visit(context, &entry->options, entry->is_lost, entry->why);
    const struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        bool is_served = export->block != NULL && export_block_is_served(export);
        const char *why = is_served ? export_block_find_failure(export) : NULL;
        if (why != NULL)
            visit(context, &export->options, true, why);
    }
}

struct wait_visit {
    const struct export *export;
    request_wait_visit *visit;
    void *context;
};

// A queue does not know which disk it serves.
static void add_disk_to_wait(void *context, const struct request_wait *of_queue)
{
    const struct wait_visit *self = context;
    struct request_wait wait = *of_queue;
    wait.exported = self->export->options.file;
    if (self->export->served.device == NULL)
        wait.inode = self->export->options.inode;
    else if (wait.cause != REQUEST_FOR_SPACE)
        wait.cause = REQUEST_ON_DEVICE;
    self->visit(self->context, &wait);
}

void exports_visit_waits(const struct exports *exports, request_wait_visit *visit, void *context)
{
    uint64_t boot_ns = environment_boot_ns(exports->volume->environment);
    const struct export *export;
    LIST_FOREACH (export, &exports->all, link) {
        struct wait_visit self = {export, visit, context};
        for (unsigned i = 0; i < export_queue_count(export); i++) {
            struct export_queue *queue = queue_at(export, i);
            if (queue != NULL)
                export_queue_visit_waits(queue, boot_ns, add_disk_to_wait, &self);
        }
    }
}
