// SPDX-License-Identifier: Apache-2.0
#include "fs/volume/volume.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "base/event_log.h"
#include "fs/format/format_find.h"
#include "fs/volume/lost_data.h"
#include "journal/journal.h"

// --- the superblock --------------------------------------------------------------------------

int volume_read_geometry(struct block_device *device, struct scheduler *scheduler, struct log *log,
                         struct geometry *geometry)
{
    struct format_superblock_finding found;
    int result = format_superblock_find(device, scheduler, &found);
    int first = found.places[0].verified;
    if (result == -ERROR_SUPERBLOCK_NONE && first != -ERROR_BLOCK_MAGIC &&
        first != -ERROR_BLOCK_RANGE)
        return first;
    if (found.chosen >= 0)
        *geometry = found.places[found.chosen].geometry;
    if (result == 0 && first != 0)
        log_event(log, LOG_LEVEL_WARNING, -first, "volume.damage",
                  "%s: block %d: %s; using a backup superblock: unmount the volume on all hosts "
                  "when you can and run fsck.lunfs",
                  device->name, FORMAT_SUPERBLOCK_BLOCK, error_text(first));
    return result;
}

// --- life ------------------------------------------------------------------------------------

static void journal_failed(void *user, int error)
{
    volume_fail(user, error, "writing the journal");
}

static void journal_sealed_inode(void *user, uint64_t number, uint64_t old_stamp,
                                 uint64_t new_stamp)
{
    struct volume *volume = user;
    if (volume->intent_log != NULL)
        volume->upcalls->inode_table_note_seal(volume, number, old_stamp, new_stamp);
}

struct volume *volume_new(const struct volume_config *config)
{
    struct volume *volume = calloc(1, sizeof(*volume));
    CHECK(volume != NULL);
    volume->environment = config->environment;
    volume->scheduler = config->environment->scheduler;
    volume->device = config->device;
    volume->recovery_device =
        config->recovery_device != NULL ? config->recovery_device : config->device;
    volume->lun_access = config->lun_access;
    volume->writes = config->writes;
    volume->log = config->log;
    volume->gate = config->gate;
    volume->options = config->options;
    volume->geometry = config->geometry;
    volume->failed = config->failed;
    volume->context = config->context;
    volume->journal_context = (struct journal_format_context){
        .user = volume,
        .failed = journal_failed,
        .sealed_inode = journal_sealed_inode,
    };
    for (int i = 0; i < 16; i++)
        volume->journal_context.format_id[i] = config->geometry.format_id[i];
    return volume;
}

void volume_free(struct volume *volume)
{
    CHECK(volume->journal == NULL && volume->locks == NULL);
    lun_tables_deinit(&volume->lun_tables);
    lost_data_forget(volume);
    free(volume->move_table);
    free(volume);
}

// The cache cannot evict dirty blocks, so they get half of it.
static uint32_t dirty_blocks_max(const struct volume *volume)
{
    enum {
        BLOCKS_MIN = 1024
    }; // fewer would make each checkpoint too small to be worth its flushes
    uint64_t blocks = volume->options.cache_bytes / 2 / BLOCK_BYTES;
    if (blocks == 0 || blocks >= volume->geometry.journal_block_count)
        return 0;
    return blocks < BLOCKS_MIN ? BLOCKS_MIN : (uint32_t)blocks;
}

void volume_journal_config(struct volume *volume, uint32_t slot, struct journal_config *config)
{
    *config = (struct journal_config){
        .device = volume->device,
        .environment = volume->environment,
        .log = volume->log,
        .clock = &volume->clock,
        .callbacks = &journal_format_callbacks,
        .context = &volume->journal_context,
        .start_block = geometry_journal_block(&volume->geometry, slot),
        .block_count = volume->geometry.journal_block_count,
        .slot = slot,
        .dirty_blocks_max = dirty_blocks_max(volume),
    };
    for (int i = 0; i < 16; i++)
        config->format_id[i] = volume->geometry.format_id[i];
}

// --- failure ---------------------------------------------------------------------------------

void volume_fail(struct volume *volume, int error, const char *where)
{
    if (volume->failure != 0)
        return;
    volume->failure = error;
    atomic_store(&volume->gate->state, GATE_ENDED);
    log_event(volume->log, LOG_LEVEL_ERROR, error_is_check(error) ? -error : ERROR_STATE_ENDED,
              "node.failed", "%s: the mount has ended: %s: %s", volume->device->name, where,
              error_text(error));
    if (volume->journal != NULL)
        journal_stop(volume->journal, error);
    if (volume->locks != NULL)
        volume->upcalls->lock_table_fail(volume->locks, error);
    if (volume->locks != NULL && volume->glimpses != NULL)
        volume->upcalls->glimpses_fail(volume->glimpses);
    if (volume->failed != NULL)
        volume->failed(volume->context, error);
}
