// SPDX-License-Identifier: Apache-2.0
// How what is only in memory gets into the inode. Ranges go in ascending order and the size follows
// them, so at each point in time
//
//   the size on disk never covers a first write whose extent does not say written, and
//   no written extent lies wholly behind the size,
//
// and a crash leaves a file that was written up to somewhere.
#include "fs/files/open_inode.h"

#include <errno.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/data/data_io.h"
#include "fs/data/relatime.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/held_appends.h"
#include "fs/files/past_blocks.h"
#include "fs/files/receipts.h"
#include "fs/files/shown_extents.h"
#include "fs/files/write_offers.h"
#include "fs/lanes/first_writes.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/inode.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// A step has so many turns. Each marks the ranges that are easy to mark in one leaf, and one more.
enum { TURNS_AT_ONCE = 8, RANGES_AT_ONCE = 128 };

// Of more first writes than these, few are likely to be used again soon.
enum { SHOWN_RANGES_MAX = 256 };

// In a large map each range has a leaf of its own. A fast writer's flushes stay larger than a slow
// one's, because each of them empties its queue.
enum { SCATTERED_RANGES_MIN = 32, SCATTERED_RANGES_MAX = 512, DIRTY_BLOCKS_MAX = 128 };
static const uint64_t scattered_age_ns = 100000000;

// Of more than about 10,000 extents.
static bool has_large_map(const struct inode *inode)
{
    return tree_level(&inode->map) > 2;
}

bool open_inode_is_scattered(const struct open_inode *open, const struct inode *inode)
{
    size_t count = open->written.count;
    return has_large_map(inode) && count >= SCATTERED_RANGES_MIN &&
           (count >= SCATTERED_RANGES_MAX ||
            environment_boot_ns(open->volume->environment) - open->flushed_ns >= scattered_age_ns);
}

// A snapshot, or another node that asks for the lock, would have to wait for them.
static void write_leaves_behind(struct open_inode *open, const struct inode *inode)
{
    struct journal_status status;
    open->flushed_ns = environment_boot_ns(open->volume->environment);
    journal_status_get(open->volume->journal, &status);
    if (has_large_map(inode) && status.dirty_block_count >= DIRTY_BLOCKS_MAX)
        journal_checkpoint_begin(open->volume->journal);
}

// One transaction of a flush.
struct flush_step {
    struct open_inode *open;
    struct inode *inode;
    unsigned turn_count;
    uint64_t end_block;                          // of what it may mark
    struct written_range ranges[RANGES_AT_ONCE]; // what became written
    unsigned range_count;
    uint64_t modified_ns, accessed_ns; // folded in; 0: none
};

// --- one transaction -----------------------------------------------------------------------------

// The next range after the first `count` of the step, which it then follows.
static bool find_next(struct flush_step *step, unsigned count)
{
    const struct written_range *last = count > 0 ? &step->ranges[count - 1] : NULL;
    return count < RANGES_AT_ONCE &&
           written_ranges_find(&step->open->written,
                               last != NULL ? last->file_block + last->block_count : 0,
                               &step->ranges[count]);
}

static bool find_range(void *context, unsigned index, uint64_t *from, uint64_t *to)
{
    struct flush_step *step = context;
    if (!find_next(step, step->range_count + index))
        return false;
    *from = step->ranges[step->range_count + index].file_block;
    *to = *from + step->ranges[step->range_count + index].block_count;
    return true;
}

// A step of one turn is short of space, and marks one range.
static int mark_ranges(struct transaction *t, struct flush_step *step)
{
    step->range_count = 0;
    for (unsigned turn = 0; turn < step->turn_count; turn++) {
        unsigned count = 0;
        uint64_t done;
        int result = step->turn_count > 1
                         ? extent_map_mark_inside(step->inode, t->handle, find_range, step, &count)
                         : 0;
        step->range_count += count;
        if (result != 0 || !find_next(step, step->range_count))
            return result;
        struct written_range *range = &step->ranges[step->range_count];
        uint64_t end = range->file_block + range->block_count;
        result = extent_map_mark_written(step->inode, t->handle, range->file_block,
                                         MIN(end, step->end_block) - range->file_block, &done);
        if (result != 0)
            return result;
        range->block_count = MIN(done, end) - range->file_block;
        step->range_count += range->block_count > 0;
        if (done < end)
            break;
    }
    return 0;
}

// Whether nothing is left when this step's ranges are done.
static bool is_last(const struct flush_step *step)
{
    const struct written_ranges *written = &step->open->written;
    struct written_range rest;
    if (step->range_count == 0)
        return written_ranges_is_empty(written);
    const struct written_range *last = &step->ranges[step->range_count - 1];
    return !written_ranges_find(written, last->file_block + last->block_count, &rest);
}

static void follow_with_size(const struct flush_step *step)
{
    const struct open_inode *open = step->open;
    uint64_t size = open->has_size ? open->size : 0;
    if (!is_last(step)) {
        if (step->range_count == 0)
            return;
        const struct written_range *last = &step->ranges[step->range_count - 1];
        uint64_t end = (last->file_block + last->block_count) * BLOCK_BYTES;
        if (size > end)
            size = end;
    }
    if (size <= inode_size(step->inode))
        return;
    inode_set_size(step->inode, size);
    step->open->shown_ticket = step->open->ticket;
}

static void fold_times(const struct flush_step *step)
{
    struct inode *inode = step->inode;
    struct timespec modified = timespec_from_ns(step->modified_ns);
    struct timespec accessed = timespec_from_ns(step->accessed_ns);
    bool counts =
        open_inode_time_counts(step->open, step->modified_ns, inode_time(inode, INODE_CHANGED));
    if (counts && open_inode_time_replaces(modified, inode_time(inode, INODE_MODIFIED),
                                           inode_time(inode, INODE_CHANGED)))
        inode_set_time(inode, INODE_MODIFIED, modified);
    if (counts && timespec_is_after(modified, inode_time(inode, INODE_CHANGED)))
        inode_set_time(inode, INODE_CHANGED, modified);
    if (step->accessed_ns != 0 &&
        relatime_is_due(&step->open->volume->options, inode_time(inode, INODE_ACCESSED),
                        inode_time(inode, INODE_MODIFIED), inode_time(inode, INODE_CHANGED),
                        accessed))
        inode_set_time(inode, INODE_ACCESSED, accessed);
}

static int change_step(struct transaction *t, void *context)
{
    struct flush_step *step = context;
    transaction_change_inode(t, step->inode);
    int result = mark_ranges(t, step);
    if (result != 0)
        return result;
    follow_with_size(step);
    fold_times(step);
    // What the map and the size now show was written just before (rule 5).
    if (step->range_count > 0 || step->open->has_size)
        journal_transaction_needs_data_flush(t->handle);
    return 0;
}

// A time that came while the step was under way stays for the next.
static void forget_time(_Atomic uint64_t *time, uint64_t folded)
{
    if (folded != 0)
        atomic_compare_exchange_strong(time, &folded, 0);
}

static void settle_step(struct flush_step *step)
{
    struct open_inode *open = step->open;
    for (unsigned i = 0; i < step->range_count; i++)
        written_ranges_remove(&open->written, step->ranges[i].file_block,
                              step->ranges[i].block_count);
    if (open->has_size && inode_size(step->inode) >= open->size)
        open->has_size = false;
    forget_time(&open->pass.modified_ns, step->modified_ns);
    forget_time(&open->pass.accessed_ns, step->accessed_ns);
}

static int run_step(struct open_inode *open, struct inode *inode, unsigned turn_count,
                    uint64_t end_block, enum allocator_purpose purpose)
{
    struct flush_step step = {
        .open = open,
        .inode = inode,
        .turn_count = turn_count,
        .end_block = end_block,
        .modified_ns = atomic_load(&open->pass.modified_ns),
        .accessed_ns = atomic_load(&open->pass.accessed_ns),
    };
    struct tree_cost cost = extent_map_mark_cost(inode);
    struct transaction t;
    transaction_init_for_guest(&t, inode, inode->number);
    allocator_set_purpose(&t.space, purpose);
    if (purpose == ALLOCATOR_FOR_METADATA && !SABOTAGE(space_no_zero_fill))
        allocator_set_optional(&t.space);
    t.is_owed = true;
    transaction_add_credits(&t, turn_count > 1 ? 1 + turn_count : 1);
    for (unsigned i = 0; i < step.turn_count; i++)
        transaction_add_cost(&t, cost);
    int result = transaction_run(&t, change_step, &step);
    if (result == 0)
        settle_step(&step);
    return result;
}

// --- without a node (rule 86) --------------------------------------------------------------------
//
// A write into the middle of an unwritten extent makes three items of one. With zeros written
// around it, it takes fewer for the same number of blocks, or none:
//
//   the extent    [······················WW······················]   WW: written
//   WIDE_BLOCKS   [··············][000000WW000000][··············]   may use a margin
//   WIDE_WHOLE    [0000000000000000000000WW0000000000000000000000]   needs no node

enum { WIDE_BLOCKS = 4096 }; // 16 MiB
#define WIDE_WHOLE UINT64_MAX

// Zeros for what was not written of [block, end), which lies in one unwritten extent.
static int fill_with_zeros(struct open_inode *open, struct inode *inode, uint64_t block,
                           uint64_t end)
{
    struct extent run;
    for (; block < end; block += run.block_count) {
        int result = file_map_lookup(inode, open, block, &run);
        if (result != 0)
            return result;
        run.block_count = MIN(run.block_count, end - block);
        if (run.state != EXTENT_UNWRITTEN_RUN)
            continue;
        if (!SABOTAGE(space_zeroes_unwritten))
            result = data_io_zero(open->volume, run.volume_block, run.block_count);
        if (result != 0)
            return result;
        written_ranges_add(&open->written, block, run.block_count);
        open->written_changes++;
        open->lacks_receipts = true;  // for a write over them, if the flush fails
        open->pass.is_partial = true; // I/O threads learn of the blocks when they ask
    }
    return 0;
}

// No written extent may reach behind the last block. Shortening an item needs no node.
static int cut_behind(struct open_inode *open, struct inode *inode, uint64_t first, uint64_t end)
{
    uint64_t unheld_end = end;
    // The caller is itself about to write there, and has not been acknowledged.
    if (block_ranges_is_held(&open->block_ranges, first, &unheld_end) || unheld_end < end)
        return -ENOSPC;
    return file_blocks_remove(inode, first, end - first);
}

// Widens the first of the written ranges to at least `block_count` blocks of its unwritten extent,
// or to all of it if that has at most `whole_blocks_max`, as far as it lies inside the file.
// `*end_block` is the block behind them. No copy is pending.
static int widen(struct open_inode *open, struct inode *inode, uint64_t block_count,
                 uint64_t whole_blocks_max, uint64_t *end_block)
{
    struct written_range range;
    struct extent extent;
    // The zeros would land on top of a write that is under way.
    write_offers_end(open);
    open_inode_end_writes(open);
    write_offers_collect(open);
    *end_block = EXTENT_FILE_BLOCKS;
    if (!written_ranges_find(&open->written, 0, &range))
        return 0;
    int result = extent_map_lookup(inode, range.file_block, &extent);
    if (result != 0)
        return result;
    *end_block = extent_end(&extent);
    if (extent.state != EXTENT_UNWRITTEN_RUN)
        return 0;
    uint64_t size_blocks = (open_inode_size(open, inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    uint64_t first = extent.file_block;
    uint64_t end = MIN(extent_end(&extent), MAX(size_blocks, range.file_block + 1));
    if (block_count == WIDE_WHOLE && end < extent_end(&extent))
        result = cut_behind(open, inode, end, extent_end(&extent));
    if (end - first > whole_blocks_max) {
        first +=
            MIN((range.file_block - first) / block_count * block_count, end - first - block_count);
        end = first + block_count;
    }
    *end_block = end;
    return result != 0 ? result : fill_with_zeros(open, inode, first, end);
}

static bool lacks_room(int result)
{
    return result == -ENOSPC || result == -ERROR_JOURNAL_FULL;
}

// Zeroing a long extent would stop the guest for long, so that comes after the very last margin. A
// volume that an older release has filled has no other.
static int flush_widened(struct open_inode *open, struct inode *inode)
{
    static const struct {
        uint64_t block_count, whole_blocks_max;
        enum allocator_purpose purpose;
    } ways[] = {
        {WIDE_BLOCKS, 2 * WIDE_BLOCKS, ALLOCATOR_FOR_WRITTEN},
        {WIDE_BLOCKS, 16 * WIDE_BLOCKS, ALLOCATOR_FOR_FREEING},
        {WIDE_WHOLE, WIDE_WHOLE, ALLOCATOR_FOR_WRITTEN},
    };
    int result = -ENOSPC;
    for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]) && lacks_room(result); i++) {
        uint64_t end_block;
        result = widen(open, inode, ways[i].block_count, ways[i].whole_blocks_max, &end_block);
        if (result == 0)
            result = run_step(open, inode, 1, end_block, ways[i].purpose);
    }
    return result;
}

// --- all of it -----------------------------------------------------------------------------------

// As many ranges at once as the journal and the volume have room for: what a range costs depends on
// the state of the groups, too.
static int flush_step(struct open_inode *open, struct inode *inode)
{
    unsigned count = MIN(open->written.count, TURNS_AT_ONCE);
    int result;
    while (lacks_room(
               result = run_step(open, inode, count, EXTENT_FILE_BLOCKS, ALLOCATOR_FOR_METADATA)) &&
           count > 1)
        count /= 2;
    return lacks_room(result) && count == 1 && !SABOTAGE(space_no_zero_fill)
               ? flush_widened(open, inode)
               : result;
}

static int flush_all(struct open_inode *open, struct inode *inode)
{
    int result = copy_on_write_map_pending(open, inode);
    while (result == 0 && (open_inode_is_dirty(open) || open_inode_has_access(open))) {
        result = flush_step(open, inode);
        // Lanes may note times as fast as we fold them.
        if (written_ranges_is_empty(&open->written) && !open->has_size)
            break;
        coroutine_pause(open->volume->scheduler);
    }
    if (result == 0)
        open_inode_end_pending_records(open, inode);
    past_blocks_record_noted(inode);
    return result;
}

// Receipts end with the commit, and only then may their blocks change (rule 43). What a flush that
// fails has got into the map is committed, too: lanes may be shown that at any time.
static int flush_receipts(struct open_inode *open, struct inode *inode)
{
    struct receipt_counts counts = write_offers_collect_counting(open);
    bool commits = open->written.count > 0 || counts.in_table > 0;
    struct written_ranges hidden;
    // I/O threads ask for what they lack, but they would keep what they know of a pending copy.
    bool is_shown = open->written.count <= SHOWN_RANGES_MAX || open->copies.count > 0;
    written_ranges_copy(&hidden, is_shown ? &open->written : &(struct written_ranges){0});
    int flushed = flush_all(open, inode), result = 0;
    if (commits && !SABOTAGE(receipt_cleared_early))
        result = journal_commit_ticket(open->volume->journal, open->ticket);
    if (flushed == 0 && result == 0) {
        if (SABOTAGE(receipt_dropped_uncommitted))
            counts.in_table = RECEIPTS_MAX;
        if (open->receipts != NULL && !SABOTAGE(receipt_never_cleared)) // the claim may have ended
            first_writes_drop_receipts(write_offers_of(open), open->receipts, counts);
        if (commits)
            open->map_debt = (struct map_debt){0, 0};
        open->receipt_round++;
        open->lacks_receipts = open->has_hole_records = false;
        open->recorded_size = open->tail_size = 0;
    }
    if (result == 0)
        result = shown_extents_renew(open, inode, &hidden);
    open->pass.is_partial |= !is_shown;
    written_ranges_deinit(&hidden);
    write_leaves_behind(open, inode);
    return flushed != 0 ? flushed : result;
}

// Appends that the LUN refuses must not keep the lock from going. They are given up only when a
// commit has shown that the rest of the LUN works: otherwise the next worker stores them.
static int store_or_discard_held(struct open_inode *open, struct inode *inode)
{
    int refusal = held_appends_store(open, inode);
    if (refusal == 0)
        return 0;
    int result = flush_all(open, inode);
    if (result == 0)
        result = journal_commit_ticket(open->volume->journal, open->ticket);
    if (!volume_may_continue(open->volume))
        return refusal;
    open_inode_note_loss(open, refusal);
    held_appends_discard(open);
    return result;
}

int open_inode_flush_so_far(struct open_inode *open, struct inode *inode)
{
    if (open->volume->journal == NULL)
        return 0;
    int result = store_or_discard_held(open, inode);
    if (result != 0)
        return result;
    if (open->receipts != NULL || open->copies.reserved_end != 0)
        open_inode_end_writes(open);
    if (open->receipts != NULL)
        return flush_receipts(open, inode);
    write_offers_collect(open);
    return flush_all(open, inode);
}

int open_inode_flush(struct open_inode *open, struct inode *inode)
{
    if (open == NULL)
        return 0;
    write_offers_end(open);
    return open_inode_flush_so_far(open, inode);
}

static int flush_under_lock(struct open_inode *open, bool is_for_guest)
{
    struct inode inode;
    LOCK_SET(set);
    lock_set_add(&set, lock_name_inode(open->number), LOCK_EXCLUSIVE);
    int result = lock_set_acquire(&set, open->volume);
    if (result != 0)
        return result;
    result = inode_load(&inode, open->volume, open->number);
    if (result == 0) {
        if (is_for_guest)
            result = log_stream_follow(open, &inode);
        if (result == 0)
            result = open_inode_flush_so_far(open, &inode);
        inode_unload(&inode);
    }
    lock_set_release(&set);
    return result;
}

int open_inode_flush_unlocked(struct open_inode *open)
{
    return flush_under_lock(open, false);
}

int open_inode_flush_for_guest(struct open_inode *open)
{
    return flush_under_lock(open, true);
}
