// SPDX-License-Identifier: Apache-2.0
#include "fs/files/spare_blocks.h"

#include <errno.h>
#include <sys/param.h>

#include "base/sabotage.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_blocks.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/files/receipts.h"
#include "fs/structures/map_reserve.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

enum {
    BATCH_BLOCKS_MIN = 256,   // 1 MiB
    BATCH_BLOCKS_MAX = 16384, // 64 MiB
    BATCH_GROWTH = 4,
    BATCH_VOLUME_SHARE = 64,
    BATCH_RUNS_MAX = 32,
    RESERVE_GROWTH = 4,
    RESERVE_AHEAD_MAX = 4096, // 16 MiB
};

static int find_from(struct inode *inode, uint64_t file_block, struct extent *spare)
{
    int result = extent_map_find(inode, file_block, spare);
    return result == 0 && spare->file_block >= FORMAT_FILE_PAST_BLOCK ? -ENOENT : result;
}

static void skip_blocks(struct extent *spare, uint64_t count)
{
    spare->file_block += count;
    spare->volume_block += count;
    spare->block_count -= count;
}

static uint64_t first_unreserved(const struct inode *inode)
{
    const struct open_inode *open = open_inode_find(inode->volume, inode->number);
    if (open == NULL || open->copies.reserved_end == 0 || SABOTAGE(receipt_copy_unreserved))
        return FORMAT_FILE_SPARE_BLOCK;
    return open->copies.reserved_end;
}

int spare_blocks_find(struct inode *inode, struct extent *spare)
{
    uint64_t first = first_unreserved(inode);
    int result = find_from(inode, first, spare);
    if (result == 0 && spare->file_block >= SPARE_BLOCKS_FOR_MOVES)
        return -ENOENT;
    if (result == 0 && spare->file_block < first)
        skip_blocks(spare, first - spare->file_block);
    return result;
}

int spare_blocks_locate(struct inode *inode, uint64_t volume_block, uint64_t count,
                        struct extent *spare)
{
    int result = find_from(inode, FORMAT_FILE_SPARE_BLOCK, spare);
    while (result == 0 && volume_block - spare->volume_block >= spare->block_count)
        result = find_from(inode, spare->file_block + spare->block_count, spare);
    if (result != 0)
        return result;
    skip_blocks(spare, volume_block - spare->volume_block);
    spare->block_count = spare->block_count < count ? spare->block_count : count;
    return 0;
}

int spare_blocks_provide(struct inode *inode, uint64_t wanted, struct extent *spare)
{
    uint64_t allocated;
    int result = spare_blocks_find(inode, spare);
    if (result != -ENOENT)
        return result;
    uint64_t first = first_unreserved(inode);
    result =
        file_blocks_allocate_long(inode, first, MIN(wanted, COPY_UNIT_BLOCKS), wanted, &allocated);
    if (result == -ENOSPC)
        result = file_blocks_allocate(inode, first, wanted, &allocated);
    return result != 0 ? result : spare_blocks_find(inode, spare);
}

static uint64_t next_batch(struct open_inode *open)
{
    uint64_t share = open->volume->geometry.block_count / BATCH_VOLUME_SHARE;
    uint64_t most = share < BATCH_BLOCKS_MAX ? share : BATCH_BLOCKS_MAX;
    uint64_t wanted = open->spare_batch.block_count * BATCH_GROWTH;
    wanted = wanted < most ? wanted : most;
    wanted = MIN(MAX(wanted, BATCH_BLOCKS_MIN), allocator_ahead_max(open->volume));
    open->spare_batch.block_count = MAX(wanted, COPY_UNIT_BLOCKS);
    return open->spare_batch.block_count;
}

// How many blocks it got, in runs of at least `least`. One allocation stays inside a group, and a
// small volume has small groups.
static uint64_t allocate_runs(struct inode *inode, uint64_t first, uint64_t least, uint64_t wanted)
{
    uint64_t done = 0, allocated;
    for (unsigned runs = 0; done + least <= wanted && runs < BATCH_RUNS_MAX; runs++) {
        if (file_blocks_allocate_long(inode, first + done, least, wanted - done, &allocated) != 0)
            break;
        done += allocated;
    }
    return done;
}

// 0 if it got any. Runs that are shorter than a unit of copying come last.
static int allocate_batch(struct inode *inode, struct open_inode *open, uint64_t first,
                          bool is_needed)
{
    uint64_t wanted = next_batch(open), allocated;
    if (allocate_runs(inode, first, COPY_UNIT_BLOCKS, wanted) == 0) {
        int result = is_needed ? file_blocks_allocate(inode, first, wanted, &allocated) : -ENOSPC;
        if (result != 0)
            return result;
        allocate_runs(inode, first + allocated, 1, wanted - allocated);
    }
    open_inode_note_aside(open);
    return 0;
}

int spare_blocks_provide_batch(struct inode *inode, struct open_inode *open, struct extent *spare)
{
    int result = spare_blocks_find(inode, spare);
    if (result != -ENOENT)
        return result;
    result = allocate_batch(inode, open, first_unreserved(inode), true);
    return result != 0 ? result : spare_blocks_find(inode, spare);
}

void spare_blocks_note_use(struct open_inode *open, const struct extent *spare)
{
    const struct spare_batch *batch = &open->spare_batch;
    if (spare->file_block + spare->block_count > batch->early_first &&
        open->owed_ticket < batch->early_ticket && !SABOTAGE(receipt_for_early_batch))
        open->owed_ticket = batch->early_ticket;
}

uint64_t spare_blocks_provide_early(struct inode *inode, struct open_inode *open)
{
    struct spare_batch *batch = &open->spare_batch;
    struct journal_status status;
    struct extent spare;
    uint64_t end, owed_ticket = open->owed_ticket;
    journal_status_get(inode->volume->journal, &status);
    if (batch->block_count <= BATCH_BLOCKS_MIN || batch->early_ticket > status.ticket_durable ||
        spare_blocks_find(inode, &spare) != 0 ||
        extent_map_end(inode, spare.file_block, SPARE_BLOCKS_FOR_MOVES, &end) != 0 ||
        end - spare.file_block > batch->block_count / 2 ||
        allocate_batch(inode, open, end, false) != 0)
        return 0;
    batch->early_first = end;
    batch->early_ticket = open->ticket;
    open->owed_ticket = owed_ticket;
    return batch->early_ticket;
}

// Each growth makes the writes wait for a commit, so it is by a multiple.
static int grow_reserve(struct inode *inode, struct open_inode *open, uint64_t needed)
{
    uint64_t count, end, allocated;
    int result = map_reserve_find(inode, &count, &end);
    if (result != 0 || count >= needed)
        return result;
    uint64_t ahead = MIN(needed * (RESERVE_GROWTH - 1), RESERVE_AHEAD_MAX);
    uint64_t wanted = needed + MIN(ahead, allocator_ahead_max(inode->volume) / RESERVE_GROWTH);
    for (unsigned runs = 0; count < wanted && runs < BATCH_RUNS_MAX; runs++) {
        if (file_blocks_allocate_ahead(inode, end, wanted - count, &allocated) != 0)
            break;
        open_inode_note_aside(open);
        count += allocated;
        end += allocated;
    }
    return count >= needed ? 0 : -ENOSPC;
}

// The next worker repeats a placing record by record, so the table and the ring bound the items
// too.
bool spare_blocks_cover(struct inode *inode, struct open_inode *open, uint64_t item_count)
{
    uint64_t record_count = RECEIPTS_MAX + (receipts_need_checksums(open) ? 0 : RECEIPT_NOTES_MAX);
    struct map_debt debt = {
        open->map_debt.place_count + 1,
        MIN(open->map_debt.item_count + item_count, SPARE_BLOCKS_ITEMS_OF_A_RECORD * record_count)};
    uint64_t needed = map_reserve_need(inode, debt.place_count, debt.item_count);
    uint64_t owed_ticket = open->owed_ticket;
    if (!SABOTAGE(space_no_map_reserve) && grow_reserve(inode, open, needed) != 0)
        return false;
    if (SABOTAGE(receipt_copy_unowned))
        open->owed_ticket = owed_ticket;
    open->map_debt = debt;
    return true;
}

struct placing {
    struct inode *inode;
    const struct extent *spare;
    uint64_t file_block;
    bool was_granted; // by quotas and free space, to an earlier worker
};

static int change_placing(struct transaction *t, void *context)
{
    const struct placing *placing = context;
    transaction_change_inode(t, placing->inode);
    return extent_map_move(placing->inode, t->handle, placing->spare, placing->file_block,
                           EXTENT_UNWRITTEN_RUN);
}

static int place(struct placing placing)
{
    struct inode *inode = placing.inode;
    struct transaction t;
    transaction_init_for_guest(&t, inode, placing.spare->volume_block);
    transaction_add_cost(&t, extent_map_remove_cost(inode, 1));
    transaction_add_cost(&t, extent_map_insert_cost(inode));
    return placing.was_granted ? map_reserve_run(&t, inode, change_placing, &placing)
                               : transaction_run(&t, change_placing, &placing);
}

int spare_blocks_place(struct inode *inode, const struct extent *spare, uint64_t file_block)
{
    return place((struct placing){inode, spare, file_block, false});
}

// As past blocks it waits for its group's lock in the background.
bool spare_blocks_pass_over(struct inode *inode, const struct extent *spare)
{
    struct volume *volume = inode->volume;
    uint64_t past_block;
    if (allocator_is_exhausted(volume) || allocator_ahead_max(volume) < COPY_UNIT_BLOCKS ||
        map_tree_next_past_block(inode, &past_block) != 0)
        return false;
    inode->is_tidying = true;
    int result = spare_blocks_place(inode, spare, past_block);
    inode->is_tidying = false;
    past_blocks_note(volume, inode->number);
    return result == 0;
}

int spare_blocks_place_again(struct inode *inode, uint64_t volume_block, struct extent *run)
{
    struct extent spare;
    int result = spare_blocks_locate(inode, volume_block, run->block_count, &spare);
    if (result != 0)
        return result;
    run->volume_block = volume_block;
    run->block_count = spare.block_count;
    run->state = EXTENT_UNWRITTEN_RUN;
    return place((struct placing){inode, &spare, run->file_block, true});
}
