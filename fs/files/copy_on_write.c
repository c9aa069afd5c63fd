// SPDX-License-Identifier: Apache-2.0
#include "fs/files/copy_on_write.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/block/medium.h"
#include "base/check.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/data/block_exchange.h"
#include "fs/data/data_salvage.h"
#include "fs/data/data_source.h"
#include "fs/data/pending_exchange.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/inode_table_private.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/files/spare_blocks.h"
#include "fs/files/write_offers.h"
#include "fs/lanes/io_buffers.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/maps/map_debts.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

enum {
    COPY_BLOCKS_MAX = 256, // 1 MiB: at once
    SPARE_BLOCKS = 256,    // allocated at once, if there is space enough
    // Gaps are filled by one copy in so many at most, over so many copies.
    COPIES_OF_A_FILLING = 16,
    FILLING_COST_MAX = 256,
    SKIPPED_BLOCKS_MIN = 8, // that are worth two reads around them
    POOLED_COPIES_MIN = 16, // are worth a huge page, which is cheaper to transfer
    LOCKED_PARTS_MAX = 6,   // of a copy that is not pending, and so must fit one transaction
    FRAGMENTS_MAX = 3,      // spare runs that one copy passes over
};

static uint64_t unit_of(uint64_t block)
{
    return block / COPY_UNIT_BLOCKS * COPY_UNIT_BLOCKS;
}

// The run that has `block`, from the beginning of its unit at the earliest.
static int find_in_unit(struct inode *inode, struct open_inode *open, uint64_t block,
                        struct extent *run)
{
    uint64_t at = unit_of(block);
    int result;
    while ((result = file_map_lookup(inode, open, at, run)) == 0 && extent_end(run) <= block)
        at = extent_end(run);
    return result;
}

// --- what nobody else has any more ---------------------------------------------------------------

struct claim {
    struct inode *inode;
    const struct extent *run;
};

static int change_claim(struct transaction *t, void *context)
{
    const struct claim *claim = context;
    transaction_change_inode(t, claim->inode);
    return extent_map_set_shared(claim->inode, t->handle, claim->run->file_block,
                                 claim->run->block_count, false);
}

// Lanes read and write there from now on.
static void let_lanes_in(struct open_inode *open, const struct extent *run)
{
    struct pass_extent extent = {run->file_block, run->volume_block, run->block_count, false,
                                 false};
    if (open != NULL)
        pass_replace(&open->pass, &extent);
}

int copy_on_write_count_sole(struct inode *inode, const struct extent *run, bool may_wait,
                             uint64_t *sole)
{
    struct volume *volume = inode->volume;
    bool is_private;
    *sole = 0;
    int result = map_debts_take_over(inode, run->file_block, may_wait, &is_private);
    if (result != 0 || !is_private)
        return result;
    return may_wait ? allocator_count_sole_waiting(volume, NULL, run->volume_block,
                                                   run->block_count, sole)
                    : allocator_count_sole(volume, run->volume_block, run->block_count, sole);
}

// The blocks in front of `own` in its unit join it if they can, so that the unit stays one extent.
static int widen_claim(struct inode *inode, struct open_inode *open, struct extent *own)
{
    struct extent run;
    uint64_t sole = 0;
    int result = find_in_unit(inode, open, own->file_block, &run);
    if (result != 0 || run.file_block == own->file_block)
        return result;
    run.block_count = extent_end(own) - run.file_block;
    result = allocator_count_sole(inode->volume, run.volume_block, run.block_count, &sole);
    if (sole == run.block_count)
        *own = run;
    return result;
}

int copy_on_write_claim(struct inode *inode, struct open_inode *open, struct extent *run)
{
    struct transaction t;
    uint64_t sole;
    bool may_wait = allocator_is_exhausted(inode->volume) && !SABOTAGE(space_copies_when_full);
    int result = copy_on_write_count_sole(inode, run, may_wait, &sole);
    if (result != 0 || sole == 0)
        return result;
    run->block_count = sole;
    if (open != NULL && open->copies.reserved_end != 0) {
        // A copy in flight would lose what is written in place after it has read the old blocks.
        open_inode_end_writes(open);
        pending_copies_overlay(&open->copies, run);
        if (!run->is_shared)
            return 0;
    }
    struct extent own = *run;
    struct claim claim = {inode, &own};
    result = widen_claim(inode, open, &own);
    if (result != 0)
        return result;
    transaction_init_for_guest(&t, inode, inode->number);
    allocator_set_optional(&t.space);
    t.is_owed = true;
    transaction_add_credits(&t, 1);
    transaction_add_cost(&t, extent_map_change_cost(inode, 4));
    result = transaction_run(&t, change_claim, &claim);
    if (result != 0 && result != -ENOSPC)
        return result;
    // Without a node the flag stays. The blocks are the file's own all the same, until a clone.
    run->is_shared = false;
    if (result == 0)
        let_lanes_in(open, &own);
    return 0;
}

// --- the copy ------------------------------------------------------------------------------------

// The copy keeps only [first, end).
static void narrow(struct copy *copy, uint64_t first, uint64_t end)
{
    unsigned count = 0;
    for (unsigned i = 0; i < copy->part_count; i++) {
        struct extent part = copy->parts[i];
        uint64_t from = MAX(first, part.file_block), to = MIN(end, extent_end(&part));
        if (from >= to)
            continue;
        part.volume_block += from - part.file_block;
        part.file_block = from;
        part.block_count = to - from;
        copy->parts[count++] = part;
    }
    CHECK(count > 0);
    copy->part_count = count;
    copy->first_block = copy->parts[0].file_block;
    copy->end_block = extent_end(&copy->parts[count - 1]);
}

// Whole units around the patch, as far as they are shared without a gap. Their extents become one,
// which keeps an old disk at one extent for each unit.
static int choose_parts(struct copy *copy, struct open_inode *open, unsigned count_max)
{
    const struct copy_patch *patch = copy->patch;
    uint64_t block = patch->offset / BLOCK_BYTES, first = unit_of(block);
    uint64_t end = unit_of((patch->offset + patch->length - 1) / BLOCK_BYTES) + COPY_UNIT_BLOCKS;
    struct extent run;
    end = MIN(end + patch->ahead_blocks, first + COPY_BLOCKS_MAX);
    copy->part_count = 0;
    for (uint64_t at = first; at < end; at = extent_end(&run)) {
        int result = file_map_lookup(copy->inode, open, at, &run);
        if (result != 0)
            return result;
        bool is_part = run.is_shared || (run.state != EXTENT_WRITTEN_RUN && patch->fills_gaps &&
                                         unit_of(at) == first);
        if (!run.is_shared)
            run.block_count = MIN(run.block_count, unit_of(at) + COPY_UNIT_BLOCKS - at);
        bool is_break = !is_part || copy->part_count == count_max;
        if (is_break && at > block)
            break;
        if (is_break)
            copy->part_count = 0;
        if (is_part)
            copy->parts[copy->part_count++] = run;
    }
    narrow(copy, first, end);
    CHECK(copy->first_block <= block && block < copy->end_block);
    return 0;
}

// The free space is in pieces: the copy becomes at most as long as the one that was had, and has
// the first block of the patch.
static void shorten(struct copy *copy, uint64_t count)
{
    uint64_t block = copy->patch->offset / BLOCK_BYTES;
    uint64_t first = copy->first_block + count <= block ? block : copy->first_block;
    uint64_t end = first + count;
    narrow(copy, first, end < copy->end_block && unit_of(end) > block ? unit_of(end) : end);
}

// How many of the first spare blocks do not suit the copy. A unit should stay in one piece, and
// begin at a multiple of its size: otherwise the free space of an old volume ends up in gaps
// between units.
static uint64_t count_unsuited(const struct copy *copy)
{
    const struct extent *spare = &copy->spare;
    uint64_t needed =
        MIN(copy->end_block, unit_of(copy->first_block) + COPY_UNIT_BLOCKS) - copy->first_block;
    uint64_t skipped = (copy->first_block - spare->volume_block) % COPY_UNIT_BLOCKS;
    if (spare->block_count < needed)
        return spare->block_count;
    bool is_long = copy->end_block - copy->first_block >= COPY_UNIT_BLOCKS;
    bool loses_unit =
        skipped > spare->block_count % COPY_UNIT_BLOCKS && spare->block_count < SPARE_BLOCKS;
    return is_long && !loses_unit && spare->block_count >= skipped + needed ? skipped : 0;
}

// `batched`: the open file, if it takes its spare blocks in batches.
static int take_spare(struct copy *copy, struct open_inode *batched)
{
    uint64_t wanted =
        allocator_is_short(copy->volume) ? copy->end_block - copy->first_block : SPARE_BLOCKS;
    unsigned fragments = 0;
    struct extent unsuited;
    do {
        int result = batched != NULL
                         ? spare_blocks_provide_batch(copy->inode, batched, &copy->spare)
                         : spare_blocks_provide(copy->inode, wanted, &copy->spare);
        if (result != 0)
            return result;
        unsuited = copy->spare;
        unsuited.block_count = count_unsuited(copy);
    } while (unsuited.block_count > 0 && fragments++ < FRAGMENTS_MAX &&
             spare_blocks_pass_over(copy->inode, &unsuited));
    shorten(copy, copy->spare.block_count);
    copy->spare.block_count = copy->end_block - copy->first_block;
    return 0;
}

// --- the data ------------------------------------------------------------------------------------

// Adds the old blocks of [first, end) to the `count` pieces so far, and zeroes the gaps.
static size_t add_pieces(const struct copy *copy, uint64_t first, uint64_t end,
                         struct data_piece *pieces, size_t count)
{
    for (const struct extent *part = copy->parts; part < copy->parts + copy->part_count; part++) {
        uint64_t from = MAX(first, part->file_block), to = MIN(end, extent_end(part));
        if (from >= to)
            continue;
        uint8_t *bytes = copy->buffer + (from - copy->first_block) * BLOCK_BYTES;
        if (part->state == EXTENT_WRITTEN_RUN)
            pieces[count++] = (struct data_piece){part->volume_block + (from - part->file_block),
                                                  to - from, bytes};
        else
            memset(bytes, 0, (to - from) * BLOCK_BYTES);
    }
    return count;
}

// What the patch does not cover is read. So is a short patch in the middle, which saves a request.
static int read_old(struct copy *copy)
{
    const struct copy_patch *patch = copy->patch;
    uint64_t first = (patch->offset + BLOCK_BYTES - 1) / BLOCK_BYTES;
    uint64_t last = (patch->offset + patch->length) / BLOCK_BYTES;
    struct data_piece pieces[COPY_PARTS_MAX + 1];
    bool is_inside = first > copy->first_block && last < copy->end_block;
    if (last <= first || (is_inside && last - first < SKIPPED_BLOCKS_MIN))
        first = last = copy->end_block;
    size_t count = add_pieces(copy, copy->first_block, first, pieces, 0);
    count = add_pieces(copy, last, copy->end_block, pieces, count);
    return count > 0 ? data_io_read(copy->volume, pieces, count) : 0;
}

// What the patch leaves of one of the copy's blocks.
static int read_rest_of(struct copy *copy, struct file_piece at, uint64_t block)
{
    const struct copy_patch *patch = copy->patch;
    uint64_t begin = block * BLOCK_BYTES;
    size_t from = MAX(patch->offset, begin) - begin;
    size_t to = MIN(patch->offset + patch->length, begin + BLOCK_BYTES) - begin;
    at.file_block = block;
    if (to - from == BLOCK_BYTES || add_pieces(copy, block, block + 1, &at.piece, 0) == 0)
        return 0;
    return data_salvage_around(copy->volume, &at, from, to);
}

// A lost sector cannot be copied, and must not become zeros (rule 132). So the copy shrinks to the
// blocks of the patch, and the others stay shared.
static int read_only_patched(struct copy *copy, struct file_piece file)
{
    const struct copy_patch *patch = copy->patch;
    uint64_t first = patch->offset / BLOCK_BYTES;
    narrow(copy, first, MAX(first + 1, howmany(patch->offset + patch->length, BLOCK_BYTES)));
    copy->spare.block_count = copy->end_block - first;
    int result = read_rest_of(copy, file, first);
    return result == 0 && copy->end_block - 1 > first
               ? read_rest_of(copy, file, copy->end_block - 1)
               : result;
}

// Behind the file's end may stand what a write put there that a crash cut off (rule 33).
static void zero_behind(struct copy *copy, uint64_t size)
{
    uint64_t begin = copy->first_block * BLOCK_BYTES, end = copy->end_block * BLOCK_BYTES;
    if (size < begin)
        size = begin;
    if (size < end && !SABOTAGE(grow_skip_tail_zero))
        memset(copy->buffer + (size - begin), 0, end - size);
}

static void apply_patch(struct copy *copy, uint64_t *end)
{
    const struct copy_patch *patch = copy->patch;
    uint64_t begin = copy->first_block * BLOCK_BYTES, stop = copy->end_block * BLOCK_BYTES;
    *end = patch->offset + patch->length < stop ? patch->offset + patch->length : stop;
    uint8_t *place = copy->buffer + (patch->offset - begin);
    if (patch->data != NULL)
        memcpy(place, patch->data, *end - patch->offset);
    else
        memset(place, 0, *end - patch->offset);
}

// The copy may be shorter afterwards.
static int write_copy(struct copy *copy, uint64_t inode, uint64_t generation, uint64_t size,
                      uint64_t *end)
{
    int result = data_source_load(copy->patch->source);
    if (result != 0)
        return result;
    result = read_old(copy);
    if (medium_is_suspected(result))
        result =
            read_only_patched(copy, (struct file_piece){.inode = inode, .generation = generation});
    if (result != 0)
        return result;
    zero_behind(copy, size);
    apply_patch(copy, end);
    struct data_piece piece = {copy->spare.volume_block, copy->spare.block_count, copy->buffer};
    return data_io_write(copy->volume, &piece, 1);
}

// --- all of it -----------------------------------------------------------------------------------

static int run_exchange(const struct copy *copy)
{
    struct block_exchange exchange = {copy->inode, copy->parts, copy->part_count, copy->spare,
                                      .is_written = true};
    return block_exchange_run(&exchange);
}

static int run_copy(struct copy *copy, unsigned part_count_max, uint64_t size, uint64_t *end)
{
    int result = choose_parts(copy, NULL, part_count_max);
    if (result == 0)
        result = take_spare(copy, NULL);
    if (result != 0)
        return result;
    copy->buffer = block_buffer_new_unfilled(copy->spare.block_count * BLOCK_BYTES);
    result = write_copy(copy, copy->inode->number, inode_generation(copy->inode), size, end);
    free(copy->buffer);
    return result != 0 ? result : run_exchange(copy);
}

// Before the map's shared extents or spare blocks are used as they stand.
static int end_pending(struct open_inode *open, struct inode *inode)
{
    return open != NULL && open->copies.reserved_end != 0 ? open_inode_flush(open, inode) : 0;
}

// Before the map is trusted that blocks of this unit are unwritten (rule 68).
static int end_first_writes(struct open_inode *open, struct inode *inode, uint64_t block)
{
    uint64_t first = unit_of(block), end = first + COPY_UNIT_BLOCKS;
    struct written_range range;
    if (SABOTAGE(receipt_gap_filled_early))
        return 0;
    write_offers_take_back(open, first, end);
    bool has_written = written_ranges_find(&open->written, first, &range) && range.file_block < end;
    return has_written ? open_inode_flush(open, inode) : 0;
}

int copy_on_write(struct inode *inode, struct open_inode *open, const struct copy_patch *patch,
                  uint64_t size, uint64_t *end)
{
    struct copy copy = {.inode = inode, .volume = inode->volume, .patch = patch};
    if (open != NULL) // on a full volume, one may be in place in an extent that keeps its flag
        open_inode_end_writes(open);
    int result = patch->fills_gaps ? end_first_writes(open, inode, patch->offset / BLOCK_BYTES) : 0;
    if (result == 0)
        result = end_pending(open, inode);
    if (result == 0)
        result = run_copy(&copy, LOCKED_PARTS_MAX, size, end);
    if (result == -ERROR_JOURNAL_FULL && copy.part_count > 1 && !patch->fills_gaps)
        result = run_copy(&copy, 1, size, end);
    if (result != 0)
        return result;
    struct extent own = copy.spare;
    own.file_block = copy.first_block;
    let_lanes_in(open, &own);
    if (open != NULL)
        open_inode_note_aside(open);
    return 0;
}

bool copy_on_write_should_fill(struct inode *inode, struct open_inode *open, uint64_t block)
{
    uint64_t end = unit_of(block) + COPY_UNIT_BLOCKS;
    bool has_shared = false, has_gap = false;
    struct extent run;
    open->filling_cost -= open->filling_cost > 0;
    if (!inode_has_map_tree(inode) || end > inode_size(inode) / BLOCK_BYTES ||
        open->filling_cost > FILLING_COST_MAX || allocator_is_short(inode->volume))
        return false;
    for (uint64_t at = unit_of(block); at < end; at = extent_end(&run)) {
        if (file_map_lookup(inode, open, at, &run) != 0 ||
            (run.state == EXTENT_WRITTEN_RUN && !run.is_shared))
            return false;
        has_shared |= run.is_shared;
        has_gap |= !run.is_shared;
    }
    open->filling_cost += has_shared && has_gap ? COPIES_OF_A_FILLING : 0;
    return has_shared && has_gap;
}

// --- pending copies ------------------------------------------------------------------------------

// Lanes that were under way when their map was replaced may still be reading past blocks, which may
// be somebody else's a moment after they are given back.
static void wait_for_readers(struct open_inode *open)
{
    if (open == NULL || SABOTAGE(past_return_beside_reads))
        return;
    open_inode_await_lanes(open);
}

int copy_on_write_plan(struct inode *inode, struct open_inode *open, const struct copy_patch *patch,
                       struct copy *copy)
{
    uint64_t owed_ticket = open->owed_ticket;
    *copy = (struct copy){.inode = inode, .volume = inode->volume, .patch = patch};
    int result = choose_parts(copy, open, COPY_PARTS_MAX);
    // Each further part is an exchange of its own, perhaps in another leaf.
    for (unsigned i = 1; result == 0 && i < copy->part_count; i++) {
        if (!spare_blocks_cover(inode, open, SPARE_BLOCKS_ITEMS_OF_A_RECORD))
            result = choose_parts(copy, open, i);
    }
    if (result == 0)
        result = take_spare(copy, open);
    if (result != 0)
        return result;
    spare_blocks_note_use(open, &copy->spare);
    if (SABOTAGE(receipt_copy_unowned))
        open->owed_ticket = owed_ticket;
    pending_copies_reserve(&open->copies, &copy->spare);
    open_inode_note_aside(open);
    return 0;
}

static bool is_replaced_by_patch(const struct copy *copy)
{
    const struct copy_patch *patch = copy->patch;
    return patch->offset == copy->first_block * BLOCK_BYTES &&
           patch->offset + patch->length >= copy->end_block * BLOCK_BYTES &&
           (uintptr_t)patch->data % BUFFER_ALIGNMENT == 0;
}

bool copy_on_write_plan_again(struct inode *inode, struct open_inode *open,
                              const struct copy_patch *patch, struct copy *copy)
{
    const struct pending_copy *first =
        pending_copies_at(&open->copies, patch->offset / BLOCK_BYTES);
    if (first == NULL || first->is_second)
        return false;
    *copy = (struct copy){.inode = inode,
                          .volume = inode->volume,
                          .patch = patch,
                          .first_block = first->file_block,
                          .end_block = first->file_block + first->spare.block_count};
    if (!is_replaced_by_patch(copy) || spare_blocks_find(inode, &copy->spare) != 0 ||
        copy->spare.block_count < copy->end_block - copy->first_block ||
        !spare_blocks_cover(inode, open, SPARE_BLOCKS_ITEMS_OF_A_RECORD))
        return false;
    copy->spare.block_count = copy->end_block - copy->first_block;
    spare_blocks_note_use(open, &copy->spare);
    pending_copies_reserve(&open->copies, &copy->spare);
    return true;
}

int copy_on_write_transfer(struct open_inode *open, struct copy *copy, uint64_t *end)
{
    struct data_piece piece = {copy->spare.volume_block, copy->spare.block_count,
                               (void *)(uintptr_t)copy->patch->data};
    struct io_buffers *buffers = inode_table_buffers(open->table);
    size_t bytes = copy->spare.block_count * BLOCK_BYTES;
    void *pooled = NULL;
    int result;
    if (is_replaced_by_patch(copy)) {
        *end = copy->end_block * BLOCK_BYTES;
        result = data_source_write(copy->patch->source, copy->volume, &piece, 1);
    } else {
        bool is_pooled =
            bytes <= COPY_UNIT_BLOCKS * BLOCK_BYTES && open->copies.count >= POOLED_COPIES_MIN;
        pooled = is_pooled ? io_buffers_take(buffers, bytes) : NULL;
        piece.buffer = copy->buffer = pooled != NULL ? pooled : block_buffer_new_unfilled(bytes);
        result = write_copy(copy, open->number, open->generation, FORMAT_FILE_BYTES_MAX, end);
    }
    struct pending_copy pending = {.file_block = copy->first_block, .spare = copy->spare};
    if (result == 0)
        open_inode_add_copy(open, &pending, piece.buffer);
    if (pooled != NULL)
        io_buffers_give(buffers, pooled, bytes);
    else
        free(copy->buffer);
    return result;
}

int copy_on_write_map_pending(struct open_inode *open, struct inode *inode)
{
    int result = pending_exchange_run(inode, &open->copies);
    if (result != 0)
        return result;
    if (open->copies.has_replaced) // those blocks become spare again
        wait_for_readers(open);
    pending_copies_clear(&open->copies);
    return 0;
}

// --- giving back --------------------------------------------------------------------------------

static int return_aside(struct open_inode *open, struct inode *inode)
{
    int result = file_blocks_remove(inode, FORMAT_FILE_SPARE_BLOCK,
                                    FORMAT_FILE_PAST_BLOCK - FORMAT_FILE_SPARE_BLOCK);
    return result != 0 ? result : past_blocks_return(open, inode);
}

static bool has_right(const struct open_inode *open)
{
    struct lock_table *locks = open->volume->locks;
    struct cluster_lock *lock = cluster_lock_get(locks, lock_name_inode(open->number));
    bool is_ours = cluster_lock_is_cached(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    return is_ours;
}

static int run_locked(struct open_inode *open, unsigned flags,
                      int (*run)(struct open_inode *open, struct inode *inode, bool *answer),
                      bool *answer)
{
    struct inode inode;
    LOCK_SET(set);
    set.flags = flags;
    lock_set_add(&set, lock_name_inode(open->number), LOCK_EXCLUSIVE);
    int result = lock_set_acquire(&set, open->volume);
    if (result != 0)
        return result;
    result = inode_load(&inode, open->volume, open->number);
    if (result == 0) {
        result = run(open, &inode, answer);
        inode_unload(&inode);
    }
    lock_set_release(&set);
    return result;
}

int copy_on_write_return_all(struct open_inode *open, struct inode *inode)
{
    int result = end_pending(open, inode);
    if (result != 0)
        return result;
    wait_for_readers(open);
    return return_aside(open, inode);
}

// A node that is away may have acknowledged writes into the spare blocks (rules 12 and 76).
bool copy_on_write_has_unused(struct open_inode *open, struct inode *inode)
{
    return !intent_flag_is_foreign(open, inode) && !open_inode_is_shut_out(open, inode) &&
           past_blocks_or_spare_exist(inode) == 1;
}

static int return_unused(struct open_inode *open, struct inode *inode, bool *has_returned)
{
    open->has_left_aside = false;
    if (!copy_on_write_has_unused(open, inode)) {
        open->has_aside = false;
        return 0;
    }
    int result = open_inode_flush(open, inode); // no record names them after it
    if (result == 0)
        result = copy_on_write_return_all(open, inode);
    open->spare_batch.block_count = 0;
    open->has_aside = result != 0;
    *has_returned = result == 0;
    return result;
}

bool copy_on_write_return_unused(struct open_inode *open, bool may_wait)
{
    bool has_returned = false;
    if ((open->has_aside || open->has_left_aside) && (may_wait || has_right(open)))
        run_locked(open, may_wait ? 0 : LOCK_TRY, return_unused, &has_returned);
    return has_returned;
}

int copy_on_write_end(struct open_inode *open, struct inode *inode)
{
    open_inode_drain(open);
    int result = end_pending(open, inode);
    if (result != 0)
        return result;
    if (!intent_flag_is_foreign(open, inode) || SABOTAGE(resume_spares_freed))
        result = return_aside(open, inode);
    if (result == -ENOSPC) // no data is at stake: they stay, as after a crash
        result = 0;
    if (result == 0 && open != NULL)
        open->has_aside = false;
    return result;
}
