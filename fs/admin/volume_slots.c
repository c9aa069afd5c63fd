// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/volume_slots.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/lamport.h"
#include "base/text.h"
#include "fs/admin/volume_change.h"
#include "fs/files/room_file.h"
#include "fs/format/format_quota.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

struct adding {
    struct volume_change change; // first
    struct volume *volume;
    uint32_t slot_count; // wanted
    struct open_file *file;
    uint64_t inode;
    uint64_t places[FORMAT_SLOT_COUNT_MAX]; // in the file's extents, each for one slot
    uint32_t place_count;
};

// --- space -----------------------------------------------------------------------------------

// On the volume's first LUN: heartbeats are written there, and who fences reads them there. From
// its end, because the last groups are the least used: their free space is in one piece, and no
// guest needs their locks.
static int allocate(struct adding *adding, uint32_t wanted, struct text *why)
{
    const struct geometry *g = &adding->volume->geometry;
    uint64_t blocks = geometry_added_slot_blocks(g);
    struct allocator_wish wish = {.end = geometry_head_blocks(g), .min = blocks, .max = blocks};
    uint32_t groups_left = g->ag_count;
    int result = 0;
    while (adding->place_count < wanted && groups_left > 0 && (result == 0 || result == -ENOSPC)) {
        struct block_run run;
        wish.from = geometry_ag_first_block(g, groups_left - 1);
        result = wish.from < wish.end ? room_file_take(adding->volume, adding->inode,
                                                       adding->place_count * blocks, &wish, &run)
                                      : -ENOSPC;
        if (result == 0)
            adding->places[adding->place_count++] = run.start_block;
        else
            groups_left--;
        coroutine_pause(adding->volume->scheduler);
    }
    if (result == -ENOSPC) {
        text_add(why, "not enough free space for a slot and its journal: they need ");
        text_add_size(why, blocks * BLOCK_BYTES);
        text_add(why, " of contiguous space%s",
                 g->further_lun_count > 0 ? " on the first LUN" : "");
    }
    return result;
}

// --- blocks ----------------------------------------------------------------------------------

static void make_quota_blocks(uint8_t *blocks, const struct geometry *g, uint32_t slot,
                              uint64_t version)
{
    uint64_t first = geometry_heartbeat_block(g, slot);
    uint8_t *bucket = blocks + (geometry_quota_bucket_block(g, slot) - first) * BLOCK_BYTES;
    if ((g->feature_ro_compat & FEATURE_RO_COMPAT_QUOTA_BLOCKS) == 0)
        return;
    format_quota_bucket_init((struct quota_bucket_disk *)bucket, g, slot);
    format_block_seal(bucket, version);
    for (unsigned i = 0; i < QUOTA_LEDGER_BLOCKS; i++) {
        uint8_t *ledger = blocks + (geometry_quota_ledger_block(g, slot, i) - first) * BLOCK_BYTES;
        format_quota_ledger_init((struct quota_ledger_disk *)ledger, g, slot, i);
        format_block_seal(ledger, version);
    }
}

static int write_slot(struct volume *volume, const struct geometry *g, uint32_t slot)
{
    uint8_t *blocks = block_buffer_new((size_t)FORMAT_SLOT_BLOCKS * BLOCK_BYTES);
    uint64_t version = lamport_tick(&volume->clock);
    format_slot_init(blocks, g, slot, version);
    make_quota_blocks(blocks, g, slot, version);
    int result = block_device_write(volume->device, volume->scheduler,
                                    geometry_heartbeat_block(g, slot) * BLOCK_BYTES, blocks,
                                    (size_t)FORMAT_SLOT_BLOCKS * BLOCK_BYTES);
    free(blocks);
    if (result != 0)
        return result;
    struct journal_config config;
    volume_journal_config(volume, slot, &config);
    config.start_block = geometry_journal_block(g, slot);
    return journal_format(&config);
}

// Further LUNs take room in the superblock, too.
static uint32_t slot_count_max(const struct geometry *g)
{
    uint32_t most = geometry_table_slot_count(g) + FORMAT_ADDED_WORDS - 2 * g->further_lun_count;
    return most < FORMAT_SLOT_COUNT_MAX ? most : FORMAT_SLOT_COUNT_MAX;
}

// With LOCK_SUPERBLOCK: slots are numbered as they are added.
static int add_slots(struct volume_change *change, struct volume *volume, struct geometry *g)
{
    struct adding *adding = (struct adding *)change;
    uint32_t next = 0;
    int result = 0;
    if (adding->slot_count > slot_count_max(g)) // a LUN has been added meanwhile
        return -ENOSPC;
    while (g->slot_count < adding->slot_count && result == 0) {
        CHECK(next < adding->place_count);
        g->added_slots[g->added_slot_count++] = adding->places[next++];
        g->slot_count++;
        result = write_slot(volume, g, g->slot_count - 1);
    }
    if (next == 0)
        return result != 0 ? result : -EALREADY;
    g->feature_incompat |= FEATURE_INCOMPAT_ADDED_SLOTS;
    return result != 0 ? result : block_device_flush(volume->device, volume->scheduler);
}

int volume_add_slots(struct volume *volume, uint32_t slot_count, struct text *why)
{
    struct credentials who = {.uid = 0};
    struct attributes made;
    struct adding adding = {.change.run = add_slots, .volume = volume, .slot_count = slot_count};
    uint32_t most = slot_count_max(&volume->geometry);
    if (slot_count > most) {
        text_add(why, "this volume can have at most %u node slots, and has %u", most,
                 volume->geometry.slot_count);
        return -EINVAL;
    }
    if (slot_count <= volume->geometry.slot_count)
        return 0;
    if (volume->journal == NULL)
        return -EROFS;
    int result = operation_create_unnamed(volume, volume->geometry.root_inode, ROOM_FILE_MODE, &who,
                                          O_RDWR, &made, &adding.file);
    if (result != 0)
        return result;
    adding.inode = made.inode;
    result = allocate(&adding, slot_count - volume->geometry.slot_count, why);
    if (result == 0) // else it would be free again after a crash, under the slots
        result = journal_sync(volume->journal);
    if (result == 0)
        result = volume_change_superblock(volume, &adding.change);
    operation_release(volume, adding.file);
    return result == -EALREADY ? 0 : result;
}
