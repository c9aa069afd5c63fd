// SPDX-License-Identifier: Apache-2.0
// fallocate(2): allocate, punch, zero. Large ones are many transactions; each leaves a file that is
// right, so a crash in between leaves some of it done. They go in slices, from the front, and
// release their locks when these are wanted (rule 138). When the volume fills up, what the present
// slice has allocated is given back. Others may rely on the blocks of earlier slices by then.
//
//   allocate   CHECKING ─► GIVING
//   zero       CHECKING ─► GIVING ─► EDGES ─► CLEARING
//   punch                            EDGES ─► CLEARING
#include <errno.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/data/data_io.h"
#include "fs/data/data_salvage.h"
#include "fs/data/file_inline.h"
#include "fs/data/written_ranges.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/file_size.h"
#include "fs/files/inode_table.h"
#include "fs/files/intent_flag.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/files/write_offers.h"
#include "fs/maps/work_slice.h"
#include "fs/operations/operation_private.h"
#include "fs/operations/write/recorded_space.h"
#include "fs/quota/quota.h"
#include "fs/quota/quota_shortage.h"
#include "fs/volume/volume.h"
#include "fs/walks/ahead_seek.h"

// The effort of a step, in runs that are looked at.
enum { STEP_EFFORT = 256, TRANSACTION_EFFORT = 16, PUNCH_EFFORT = 4 };
// One shared extent can span a reference count for each 64 KiB.
enum { SHARED_BLOCKS_OF_A_STEP = 1 << 15 };

enum allocating_phase { CHECKING, GIVING, EDGES, CLEARING };

struct allocating {
    struct work_slice slice; // first
    struct open_inode *open;
    struct inode *inode;
    uint64_t offset, end; // bytes
    enum allocating_phase phase;
    uint64_t at;                 // the block where the phase continues
    uint64_t missing;            // blocks, as far as they are checked
    struct written_ranges given; // what was a hole before this slice
    unsigned effort;             // of the step so far
    bool keeps_size;
    bool records_hole;    // the next worker can repeat this slice, which is the first (rule 153)
    uint64_t owed_ticket; // of the file, before such a slice
};

static bool is_cut_short(struct work_slice *slice)
{
    return request_is_cut_short(((struct allocating *)slice)->open->volume->scheduler);
}

// Before more work. 0, or -ERESTART if the slice is over. A small request is a single step.
static int pause_if_due(struct allocating *a)
{
    if (a->effort < STEP_EFFORT)
        return 0;
    a->effort = 0;
    coroutine_enter_background(a->open->volume->scheduler); // others get its locks at once
    return work_slice_step(SABOTAGE(long_allocate_whole) ? NULL : &a->slice, a->open->volume, true);
}

static void note_transaction(struct allocating *a)
{
    a->effort += TRANSACTION_EFFORT;
    coroutine_pause(a->open->volume->scheduler);
}

static void begin_phase(struct allocating *a, enum allocating_phase phase, uint64_t block)
{
    a->phase = phase;
    a->at = block;
}

// The run that begins at the phase's block, up to `end`. 0, -ERESTART or an error.
static int next_run(struct allocating *a, struct open_inode *open, uint64_t end, struct extent *run)
{
    int result = pause_if_due(a);
    if (result == 0)
        result = file_map_lookup(a->inode, open, a->at, run);
    if (result == 0)
        run->block_count = MIN(run->block_count, end - a->at);
    a->effort++;
    return result;
}

static uint64_t block_behind(uint64_t offset)
{
    return offset / BLOCK_BYTES + (offset % BLOCK_BYTES != 0);
}

// --- holes to unwritten blocks ---------------------------------------------------------------

static int give_blocks(struct allocating *a, uint64_t end)
{
    for (struct extent run; a->at < end; a->at += run.block_count) {
        int result = next_run(a, a->open, end, &run);
        if (result == 0 && run.state == EXTENT_HOLE)
            result = file_blocks_allocate(a->inode, a->at, run.block_count, &run.block_count);
        if (result != 0)
            return result;
        if (run.state != EXTENT_HOLE)
            continue;
        written_ranges_add(&a->given, a->at, run.block_count);
        note_transaction(a);
    }
    return 0;
}

static void take_back(struct allocating *a)
{
    struct written_range range;
    while (written_ranges_find(&a->given, 0, &range)) {
        if (file_blocks_remove(a->inode, range.file_block, range.block_count) != 0)
            return;
        written_ranges_remove(&a->given, range.file_block, range.block_count);
    }
}

// Nothing that other files give back would let such a request succeed (rule 161).
static bool is_beyond_project(const struct allocating *a)
{
    struct quota_row row;
    uint32_t project = inode_project(a->inode);
    return project != 0 && quota_get_project(a->open->volume->quota, project, &row) == 0 &&
           row.limits.block_hard != 0 && a->missing > row.limits.block_hard;
}

// A volume that cannot hold it is not tried: its last blocks would be locked, taken, given back.
static int check_space(struct allocating *a, uint64_t end)
{
    for (struct extent run; a->at < end; a->at += run.block_count) {
        int result = next_run(a, a->open, end, &run);
        if (result != 0)
            return result;
        a->missing += run.state == EXTENT_HOLE ? run.block_count : 0;
    }
    begin_phase(a, GIVING, a->offset / BLOCK_BYTES);
    int result = allocator_check_room(a->open->volume, a->missing);
    if (result == -ENOSPC && !is_beyond_project(a))
        quota_shortage_note_refusal(a->open->volume->quota, QUOTA_OWNER_ALL_ONCE);
    return result;
}

static int allocate_range(struct allocating *a)
{
    uint64_t end = block_behind(a->end);
    int result = a->phase == CHECKING ? check_space(a, end) : 0;
    if (result != 0 || a->phase != GIVING)
        return result;
    result = give_blocks(a, end);
    if (result == 0)
        a->phase = EDGES;
    else if (result != -ERESTART)
        take_back(a);
    if (a->keeps_size && a->end > open_inode_size(a->open, a->inode))
        a->open->ahead_first = a->open->ahead_end = 0; // what is there now was asked for
    return result;
}

// --- zeros -----------------------------------------------------------------------------------

static int zero_bytes(struct inode *inode, const struct extent *run, size_t from, size_t to)
{
    struct volume *volume = inode->volume;
    uint8_t *buffer = block_buffer_new(BLOCK_BYTES);
    uint64_t offset = run->volume_block * BLOCK_BYTES;
    struct file_piece at = {
        inode->number, inode_generation(inode), run->file_block, {run->volume_block, 1, buffer}};
    int result = data_salvage_around(volume, &at, from, to);
    if (result == 0) {
        memset(buffer + from, 0, to - from);
        result = block_device_write(volume->device, volume->scheduler, offset, buffer, BLOCK_BYTES);
    }
    free(buffer);
    return result;
}

// The block around `offset`, which is not its beginning, becomes the file's own. -ENOSPC: it could
// not.
static int try_own_block(struct allocating *a, uint64_t offset)
{
    struct copy_patch nothing = {.offset = offset, .length = 0};
    struct extent run;
    int result = file_map_lookup(a->inode, a->open, offset / BLOCK_BYTES, &run);
    if (result == 0 && run.is_shared)
        result = copy_on_write_claim(a->inode, a->open, &run);
    if (result != 0 || !run.is_shared)
        return result;
    return copy_on_write(a->inode, a->open, &nothing, open_inode_size(a->open, a->inode), &offset);
}

// After a failed copy, copy_on_write_claim looks more closely.
static int own_block(struct allocating *a, uint64_t offset)
{
    int result = try_own_block(a, offset);
    return result == -ENOSPC ? try_own_block(a, offset) : result;
}

// Zeros [offset, end), which lies in one block of the file's own; the range is closed.
static int zero_in_block(struct allocating *a, uint64_t offset, uint64_t end)
{
    struct extent run;
    int result = file_map_lookup(a->inode, a->open, offset / BLOCK_BYTES, &run);
    if (result != 0 || run.state != EXTENT_WRITTEN_RUN)
        return result;
    CHECK(!run.is_shared);
    size_t from = offset % BLOCK_BYTES;
    return zero_bytes(a->inode, &run, from, from + (size_t)(end - offset));
}

// The parts of blocks at both ends of the range. Both blocks are the file's own before one changes:
// a full volume leaves no half of it.
static int zero_edges(struct allocating *a)
{
    uint64_t head_end = block_behind(a->offset) * BLOCK_BYTES;
    uint64_t tail_start = a->end / BLOCK_BYTES * BLOCK_BYTES;
    int result = 0;
    if (SABOTAGE(punch_skip_edges))
        return 0;
    if (a->offset < head_end)
        result = own_block(a, a->offset);
    if (result == 0 && tail_start < a->end)
        result = own_block(a, a->end);
    if (result == 0 && head_end > a->end)
        return zero_in_block(a, a->offset, a->end);
    if (result == 0 && a->offset < head_end)
        result = zero_in_block(a, a->offset, head_end);
    if (result == 0 && tail_start < a->end)
        result = zero_in_block(a, tail_start, a->end);
    return result;
}

static int begin_clearing(struct allocating *a)
{
    if (a->phase != EDGES)
        return 0;
    begin_phase(a, CLEARING, block_behind(a->offset));
    return zero_edges(a);
}

// --- holes -----------------------------------------------------------------------------------

// The blocks that one step punches.
struct window {
    uint64_t first, end;
    uint64_t shared_count;
    unsigned effort;
};

static bool extend_window(void *context, const struct extent *extent)
{
    struct window *window = context;
    uint64_t first = MAX(extent->file_block, window->first), end = extent_end(extent);
    if (extent->is_shared) {
        end = MIN(end, first + (SHARED_BLOCKS_OF_A_STEP - window->shared_count));
        window->shared_count += end - first;
    }
    window->effort += extent->state == EXTENT_HOLE ? extent_weight(extent) : PUNCH_EFFORT;
    if (window->effort >= STEP_EFFORT || window->shared_count == SHARED_BLOCKS_OF_A_STEP)
        window->end = MIN(window->end, end);
    return end < window->end;
}

// On a full volume the rest of the range may free the node that one window lacks.
static int punch_window(struct allocating *a, uint64_t end)
{
    struct window window = {.first = a->at, .end = end};
    int result = extent_map_iterate(a->inode, a->at, extend_window, &window);
    if (result == 0)
        result = file_blocks_discard(a->inode, a->at, window.end - a->at);
    if (result == -ENOSPC && window.end < end) {
        window.end = end;
        result = file_blocks_discard(a->inode, a->at, end - a->at);
    }
    if (result == 0)
        a->at = window.end;
    a->effort = STEP_EFFORT;
    return result;
}

static int punch_range(struct allocating *a)
{
    uint64_t end = a->end / BLOCK_BYTES;
    int result = begin_clearing(a);
    while (result == 0 && a->at < end && (result = pause_if_due(a)) == 0)
        result = punch_window(a, end);
    return result;
}

// --- written blocks to unwritten ones, in place ----------------------------------------------

struct unwriting {
    struct inode *inode;
    struct extent_removal removal;
};

static int change_to_unwritten(struct transaction *t, void *context)
{
    struct unwriting *u = context;
    transaction_change_inode(t, u->inode);
    int result = extent_map_remove(u->inode, t->handle, &u->removal);
    for (unsigned i = 0; result == 0 && i < u->removal.count; i++) {
        struct extent extent = u->removal.runs[i];
        extent.state = EXTENT_UNWRITTEN_RUN;
        extent.is_shared = false;
        result = extent_map_insert(u->inode, t->handle, &extent);
    }
    return result;
}

static int unwrite_run(struct inode *inode, const struct extent *run)
{
    uint64_t count = run->block_count;
    struct unwriting u = {.inode = inode};
    int result = extent_map_plan_removal(inode, run->file_block, count, 1, &u.removal);
    if (result != 0)
        return result;
    struct transaction t;
    transaction_init_for_guest(&t, inode, run->volume_block);
    transaction_add_credits(&t, 1);
    transaction_add_cost(&t, extent_map_remove_cost(inode, u.removal.count));
    transaction_add_cost(&t, extent_map_insert_cost(inode));
    allocator_set_optional(&t.space);
    result = transaction_run(&t, change_to_unwritten, &u);
    // The map has no room for another item, but the blocks are the file's own (rule 86).
    bool lacks_node = result == -ENOSPC || result == -EDQUOT;
    return lacks_node ? data_io_zero(inode->volume, run->volume_block, count) : result;
}

// Blocks that others may own go, and new ones come in their place if there is space: else the range
// reads as zeros all the same.
static int replace_shared(struct inode *inode, const struct extent *run)
{
    uint64_t end = extent_end(run), allocated;
    int result = file_blocks_discard(inode, run->file_block, run->block_count);
    if (result != 0)
        return result;
    for (uint64_t block = run->file_block; result == 0 && block < end; block += allocated)
        result = file_blocks_allocate(inode, block, end - block, &allocated);
    return result == -ENOSPC || result == -EDQUOT ? 0 : result;
}

// The flag of an extent outlives its other owners. A thick disk keeps such blocks, because a full
// volume might not give it others. Otherwise the answer is not worth a long wait (rule 137), and
// with a map tree it may take all of the debts.
static int find_own_part(struct allocating *a, struct extent *run)
{
    struct inode *inode = a->inode;
    struct allocator_patience patience = {.level = LOCK_PATIENCE_BRIEF};
    uint64_t sole = 0;
    int result = -EINPROGRESS;
    if (!inode_has_map_tree(inode))
        result = allocator_count_sole_waiting(inode->volume, &patience, run->volume_block,
                                              run->block_count, &sole);
    if (result == -EINPROGRESS) {
        bool may_wait =
            allocator_is_short(inode->volume) || file_blocks_lack_room(inode, run->block_count);
        result = copy_on_write_count_sole(inode, run, may_wait, &sole);
    }
    if (result == 0 && sole > 0) {
        run->block_count = sole;
        run->is_shared = false;
    }
    return result;
}

static int unwrite_blocks(struct allocating *a, uint64_t end)
{
    for (struct extent run; a->at < end; a->at += run.block_count) {
        int result = next_run(a, NULL, end, &run);
        if (result == 0 && run.is_shared) {
            run.block_count = MIN(run.block_count, SHARED_BLOCKS_OF_A_STEP);
            result = find_own_part(a, &run);
        }
        if (result == 0 && run.state == EXTENT_WRITTEN_RUN) {
            result = run.is_shared ? replace_shared(a->inode, &run) : unwrite_run(a->inode, &run);
            a->effort +=
                run.is_shared && run.block_count == SHARED_BLOCKS_OF_A_STEP ? STEP_EFFORT : 0;
            note_transaction(a);
        }
        if (result != 0)
            return result;
    }
    return 0;
}

static int zero_range(struct allocating *a)
{
    int result = allocate_range(a);
    if (result == 0)
        result = begin_clearing(a);
    if (result == 0 && !SABOTAGE(zero_keeps_written))
        result = unwrite_blocks(a, a->end / BLOCK_BYTES);
    return result;
}

// --- the call --------------------------------------------------------------------------------

static bool takes_away(int mode)
{
    return (mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0;
}

// A file with records of holes has nothing else in memory, so a series of punches needs no flush.
static int prepare_hole_record(struct allocating *a)
{
    struct open_inode *open = a->open;
    bool follows_hole =
        open->has_hole_records && !first_writes_are_due(write_offers_of(open), open->receipts);
    int result = follows_hole ? 0 : open_inode_flush(open, a->inode);
    open->has_written = true;
    if (result == 0)
        result = intent_flag_raise(open, a->inode);
    a->owed_ticket = open->owed_ticket;
    return result;
}

// What is in memory is brought to the map, and nobody uses the range while it changes (rule 3).
static int take_away(struct allocating *a, int mode)
{
    open_inode_close_range(a->open, a->offset / BLOCK_BYTES, block_behind(a->end));
    a->records_hole = (mode & FALLOC_FL_PUNCH_HOLE) != 0 && a->phase == EDGES &&
                      (a->offset | a->end) % BLOCK_BYTES == 0 && receipts_can_take_hole(a->open);
    int result = a->records_hole ? prepare_hole_record(a) : open_inode_flush(a->open, a->inode);
    if (result == 0)
        result = (mode & FALLOC_FL_PUNCH_HOLE) != 0 ? punch_range(a) : zero_range(a);
    open_inode_open_range(a->open);
    return result;
}

static int change_times(struct transaction *t, void *context)
{
    struct inode *inode = context;
    transaction_change_inode(t, inode);
    inode_set_time(inode, INODE_MODIFIED, t->now);
    inode_set_time(inode, INODE_CHANGED, t->now);
    return 0;
}

static int finish(struct allocating *a, int mode)
{
    struct inode *inode = a->inode;
    bool grows = (mode & FALLOC_FL_KEEP_SIZE) == 0 && a->end > open_inode_size(a->open, inode);
    if (grows)
        return file_size_set(inode, a->open, a->end);
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    transaction_add_credits(&t, 1);
    return transaction_run(&t, change_times, inode);
}

// Growth zeroes what follows the end, where a node that is away may have appended (rule 76).
static bool may_meet_appends(struct allocating *a, int mode)
{
    return (mode & FALLOC_FL_KEEP_SIZE) == 0 && a->end > open_inode_size(a->open, a->inode) &&
           intent_flag_is_foreign(a->open, a->inode);
}

// 1: the call is done without a transaction; 0: it is not; or an error.
static int try_records(struct allocating *a, const struct open_file *file, int mode)
{
    if ((mode & FALLOC_FL_PUNCH_HOLE) == 0)
        return a->phase == CHECKING
                   ? recorded_space_zero(a->open, a->inode, a->offset, a->end, a->keeps_size)
                   : 0;
    // ahead_seek_finish_punch needs the flush of the usual way.
    return file->shown_block == 0 ? recorded_space_punch(a->open, a->inode, a->offset, a->end) : 0;
}

static int change_blocks(struct allocating *a, int mode)
{
    // The repetition of a punch would take the new blocks away again.
    int result =
        a->open->has_hole_records && !takes_away(mode) ? open_inode_flush(a->open, a->inode) : 0;
    if (!a->keeps_size)
        open_inode_trim_hole(a->open, a->inode, a->offset);
    if (result == 0)
        result = takes_away(mode) ? take_away(a, mode) : allocate_range(a);
    if (result == 0)
        result = finish(a, mode);
    if (result == 0 && a->records_hole &&
        receipts_note_hole(a->open, a->offset / BLOCK_BYTES, (a->end - a->offset) / BLOCK_BYTES))
        a->open->owed_ticket = a->owed_ticket;
    return result;
}

static int allocate_loaded(struct allocating *a, const struct open_file *file, int mode)
{
    if (may_meet_appends(a, mode))
        return -ETXTBSY;
    int result = file_size_settle(a->inode);
    if (result == 0)
        result = file_is_inline(a->inode);
    if (result == 1)
        result = file_inline_to_block(a->inode);
    if (result == 0)
        result = try_records(a, file, mode);
    return result == 0 ? change_blocks(a, mode) : MIN(result, 0);
}

static int check_protection(const struct inode *inode, int mode)
{
    if (inode_is_immutable(inode))
        return -EPERM;
    return inode_is_protected(inode) && (mode & ~FALLOC_FL_KEEP_SIZE) != 0 ? -EPERM : 0;
}

static int check_request(int mode, uint64_t offset, uint64_t length)
{
    static const int modes[] = {0, FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                FALLOC_FL_ZERO_RANGE, FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE};
    bool is_known = false;
    for (size_t i = 0; i < sizeof(modes) / sizeof(modes[0]); i++)
        is_known = is_known || mode == modes[i];
    if (!is_known)
        return -EOPNOTSUPP;
    if (length == 0)
        return -EINVAL;
    return offset > FORMAT_FILE_BYTES_MAX || length > FORMAT_FILE_BYTES_MAX - offset ? -EFBIG : 0;
}

// `zeros` stays in the order of writes from the first slice that meets a mapping to the end.
static int run_slice(struct allocating *a, struct open_file *file, int mode,
                     struct recent_write *zeros)
{
    struct inode inode;
    uint64_t length = a->end - a->offset;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, a->open->volume, a->open->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    a->inode = &inode;
    a->slice = (struct work_slice){.locks = &set, .must_end = is_cut_short};
    file->has_allocated |= (mode & FALLOC_FL_PUNCH_HOLE) == 0;
    written_ranges_init(&a->given);
    result = open_inode_is_shut_out(a->open, &inode) ? -EBUSY : check_protection(&inode, mode);
    if (result == 0 && takes_away(mode) && a->open->pages.mappers > 0 && !zeros->is_added)
        recent_writes_add(&a->open->recent_writes, zeros, a->offset, NULL, length);
    if (result == 0)
        result = allocate_loaded(a, file, mode);
    if (result == 0 && (mode & FALLOC_FL_PUNCH_HOLE) != 0)
        result = ahead_seek_finish_punch(file, &inode, a->offset, length);
    written_ranges_deinit(&a->given);
    live_inode_release(&inode, &set);
    a->inode = NULL;
    a->slice.locks = NULL;
    return result;
}

int operation_allocate(struct volume *volume, struct open_file *file, int mode, uint64_t offset,
                       uint64_t length)
{
    struct allocating a = {.open = file->inode,
                           .offset = offset,
                           .end = offset + length,
                           .keeps_size = (mode & FALLOC_FL_KEEP_SIZE) != 0};
    struct recent_write zeros = {.is_added = false};
    int result = check_request(mode, offset, length);
    if (result == 0)
        result = transaction_check_writable(volume);
    if (result != 0)
        return result;
    begin_phase(&a, (mode & FALLOC_FL_PUNCH_HOLE) != 0 ? EDGES : CHECKING, offset / BLOCK_BYTES);
    while ((result = run_slice(&a, file, mode, &zeros)) == -ERESTART && !is_cut_short(&a.slice))
        coroutine_pause(volume->scheduler);
    // Pages of the part that is done go, also if the rest is not.
    uint64_t done = result == 0           ? length
                    : a.phase == CLEARING ? MIN(a.at * BLOCK_BYTES - offset, length)
                                          : 0;
    int dropped = zeros.is_added && done > 0 ? page_loans_written(&a.open->pages, volume->locks,
                                                                  a.open->number, offset, done)
                                             : 0;
    recent_writes_remove(&a.open->recent_writes, &zeros);
    return result == -ERESTART ? -EINTR : result != 0 ? result : dropped;
}
