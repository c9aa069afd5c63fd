// SPDX-License-Identifier: Apache-2.0
// Old bytes behind the end (rule 33): they are zeroed when the file grows over them, not when it is
// cut. So a truncation changes no data: a crash leaves the old file or the new one. And growth has
// to look there anyway, for a truncation is not the only one that leaves them:
//
//   append: block read, merged, written ── crash ── replay: the old size, new bytes behind it
//           truncate to a larger size: the bytes would show
//
// Growth: tail zeroed on the device ─► larger size, in a transaction that waits for it.
#include "fs/files/file_size.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/data/file_inline.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/format/format_map.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/maps/work_slice.h"
#include "fs/structures/inode.h"
#include "fs/structures/orphan_mark.h"
#include "fs/structures/orphans.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// One transaction: the size, perhaps with the last extents, perhaps with the intent.
struct size_change {
    struct inode *inode;
    uint64_t size;
    bool needs_flush; // the tail was zeroed
    bool may_defer;
    struct extent_removal removal;
    struct orphan_list *orphans; // NULL: no intent
};

static uint64_t blocks_of(uint64_t bytes)
{
    return bytes / BLOCK_BYTES + (bytes % BLOCK_BYTES != 0);
}

// --- transactions --------------------------------------------------------------------------------

static int enter_list(struct transaction *t, const struct size_change *change)
{
    struct inode *inode = change->inode;
    bool is_listed = orphan_mark_of(inode) != ORPHAN_MARK_NONE;
    // One more byte is in the same block.
    inode_set_truncate_size(inode, change->size + (change->size == FORMAT_TRUNCATE_NOTHING));
    if (is_listed)
        return 0;
    inode_set_orphan(inode, true, change->orphans->slot);
    change->orphans->root.space = &t->space;
    return orphan_list_insert(change->orphans, t->handle, inode->number, inode_generation(inode));
}

static int change_size(struct transaction *t, void *context)
{
    const struct size_change *change = context;
    struct inode *inode = change->inode;
    transaction_change_inode(t, inode);
    if (change->needs_flush)
        journal_transaction_needs_data_flush(t->handle);
    int result = file_blocks_apply_removal(t, inode, &change->removal);
    if (result == 0 && change->orphans != NULL)
        result = enter_list(t, change);
    if (result != 0)
        return result;
    inode_set_size(inode, change->size);
    inode_set_time(inode, INODE_MODIFIED, t->now);
    inode_set_time(inode, INODE_CHANGED, t->now);
    return 0;
}

static int set_size_with_intent(struct size_change *change)
{
    struct volume *volume = change->inode->volume;
    uint32_t slot = volume->slot;
    struct orphan_list orphans;
    LOCK_SET(set);
    lock_set_add(&set, lock_name_orphans(slot), LOCK_EXCLUSIVE);
    int result = lock_set_acquire(&set, volume);
    if (result != 0)
        return result;
    result = orphan_list_load(&orphans, volume, slot);
    if (result == 0) {
        struct transaction t;
        transaction_init(&t, volume, change->inode->number);
        allocator_allow_margin(&t.space);
        transaction_add_credits(&t, 1);
        transaction_add_cost(&t, orphan_list_cost(&orphans));
        change->orphans = &orphans;
        result = transaction_run(&t, change_size, change);
        change->orphans = NULL;
        orphan_list_unload(&orphans);
    }
    lock_set_release(&set);
    return result;
}

// --- the tail --------------------------------------------------------------------------------

// Whole sectors: those before the one that `size` cuts belong to lanes.
static int zero_behind(struct volume *volume, uint64_t block, size_t from)
{
    size_t sector = volume->device->sector_bytes;
    size_t first = from & ~(sector - 1);
    uint64_t offset = block * BLOCK_BYTES + first;
    uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    int result = 0;
    if (first < from)
        result = block_device_read(volume->device, volume->scheduler, offset, buffer, sector);
    memset(buffer + (from - first), 0, BLOCK_BYTES - from);
    if (result == 0)
        result = block_device_write(volume->device, volume->scheduler, offset, buffer,
                                    BLOCK_BYTES - first);
    free(buffer);
    return result;
}

int file_size_zero_tail(struct inode *inode, struct open_inode *open, uint64_t size, bool *zeroed)
{
    struct extent run;
    *zeroed = false;
    if (size % BLOCK_BYTES == 0)
        return 0;
    int result = file_map_lookup(inode, open, size / BLOCK_BYTES, &run);
    if (result == 0 && run.is_shared)
        result = copy_on_write_claim(inode, open, &run);
    if (result != 0 || run.state != EXTENT_WRITTEN_RUN)
        return result;
    if (run.is_shared) {
        struct copy_patch zeros = {.offset = size, .length = BLOCK_BYTES - size % BLOCK_BYTES};
        uint64_t end;
        return copy_on_write(inode, open, &zeros, size, &end);
    }
    *zeroed = true;
    return zero_behind(inode->volume, run.volume_block, size % BLOCK_BYTES);
}

// --- shrinking -------------------------------------------------------------------------------

// Everything in one transaction, if it fits: else -ERROR_JOURNAL_FULL with nothing done.
static int shrink_at_once(struct size_change *change)
{
    struct inode *inode = change->inode;
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    transaction_add_credits(&t, 1);
    int result = file_blocks_plan_removal(&t, inode, blocks_of(change->size), EXTENT_FILE_BLOCKS,
                                          EXTENT_MAP_STEP_MAX, &change->removal);
    if (result == 0)
        result = change->removal.has_more ? -ERROR_JOURNAL_FULL
                                          : transaction_run(&t, change_size, change);
    change->removal.count = 0;
    return result;
}

// I/O threads may have been shown the blocks behind the end since the truncation began.
int file_size_settle(struct inode *inode)
{
    if (orphan_mark_of(inode) != ORPHAN_MARK_TRUNCATION)
        return 0;
    open_inode_drain(open_inode_find(inode->volume, inode->number));
    int result =
        file_blocks_remove(inode, blocks_of(inode_truncate_size(inode)), EXTENT_FILE_BLOCKS);
    if (result == 0)
        result = orphan_mark_remove(inode);
    if (result == 0)
        past_blocks_record(inode);
    return result;
}

static bool is_freezing_here(struct work_slice *slice)
{
    return cluster_lock_is_held(slice->locks->entries[0].lock, LOCK_EXCLUSIVE);
}

// The kernel's truncations are let in while a freeze begins, and do not hold its lock.
static int settle_until_freeze(struct inode *inode)
{
    struct lock_set freeze = work_slice_freeze_lock(inode->volume);
    struct work_slice slice = {.locks = &freeze, .must_end = is_freezing_here};
    inode->slice = &slice;
    int result = file_size_settle(inode);
    inode->slice = NULL;
    if (result == -ERESTART)
        past_blocks_resume(inode->volume, inode->number, inode_generation(inode));
    return result == -ERESTART ? 0 : result;
}

static int set_size_alone(struct size_change *change)
{
    struct transaction t;
    transaction_init(&t, change->inode->volume, change->inode->number);
    transaction_add_credits(&t, 1);
    return transaction_run(&t, change_size, change);
}

// An unlinked file is on the list already, and a crash frees all of it.
static int shrink_unlinked(struct size_change *change)
{
    int result = set_size_alone(change);
    if (result != 0)
        return result;
    return file_blocks_remove(change->inode, blocks_of(change->size), EXTENT_FILE_BLOCKS);
}

static int shrink_with_intent(struct size_change *change)
{
    struct inode *inode = change->inode;
    if (inode_link_count(inode) == 0 || SABOTAGE(truncate_without_intent))
        return shrink_unlinked(change);
    int result = set_size_with_intent(change);
    if (result != 0)
        return result;
    return change->may_defer ? settle_until_freeze(inode) : file_size_settle(inode);
}

static int shrink(struct inode *inode, struct open_inode *open, uint64_t size, bool may_defer)
{
    struct size_change change = {.inode = inode, .size = size, .may_defer = may_defer};
    open_inode_drain(open);
    int result = shrink_at_once(&change);
    if (result == -ERROR_JOURNAL_FULL || result == -ENOSPC)
        result = shrink_with_intent(&change);
    if (result == 0 && open != NULL)
        open_inode_cut(open, size);
    return result;
}

// --- growing, or neither ---------------------------------------------------------------------

static int grow(struct inode *inode, struct open_inode *open, uint64_t size)
{
    struct size_change change = {.inode = inode, .size = size};
    int result = 0;
    if (size > inode_size(inode) && !SABOTAGE(grow_skip_tail_zero))
        result = file_size_zero_tail(inode, open, inode_size(inode), &change.needs_flush);
    return result != 0 ? result : set_size_alone(&change);
}

static int resize_blocks(struct inode *inode, struct open_inode *open, uint64_t size,
                         bool may_defer)
{
    uint64_t old = open_inode_size(open, inode);
    // The order of first writes and sizes is the flush's business: what is in memory goes first.
    int result = open_inode_flush(open, inode);
    if (result != 0)
        return result;
    if (size < old)
        return shrink(inode, open, size, may_defer);
    return grow(inode, open, size);
}

static int resize(struct inode *inode, struct open_inode *open, uint64_t size, bool may_defer)
{
    int is_inline = file_is_inline(inode);
    if (is_inline < 0)
        return is_inline;
    if (is_inline && size <= FILE_INLINE_BYTES_MAX) {
        open_inode_drain(open);
        return file_inline_resize(inode, size);
    }
    int result = is_inline ? file_inline_to_block(inode) : 0;
    return result != 0 ? result : resize_blocks(inode, open, size, may_defer);
}

static int set_size(struct inode *inode, struct open_inode *open, uint64_t size, bool may_defer)
{
    if (size > FORMAT_FILE_BYTES_MAX)
        return -EFBIG;
    int result = file_size_settle(inode);
    if (result == 0)
        result = resize(inode, open, size, may_defer);
    if (result == 0 && open != NULL)
        pass_grow(&open->pass, size);
    return result;
}

int file_size_set(struct inode *inode, struct open_inode *open, uint64_t size)
{
    return set_size(inode, open, size, false);
}

int file_size_set_or_defer(struct inode *inode, struct open_inode *open, uint64_t size)
{
    return set_size(inode, open, size, true);
}
