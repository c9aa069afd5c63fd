// SPDX-License-Identifier: Apache-2.0
// Writing what lanes cannot: first writes, growth, parts of blocks, small files.
//
//   LOCK_INODE EX: the end (append) ─► small file? done in the inode
//     │ blocks of the range are mine (block_ranges)
//     │ holes get unwritten blocks, ahead of what comes next
//     │ whole blocks around the data: read, or zeros where nothing was written (rule 33)
//     │ an append through a buffered descriptor? kept in memory (fs/files/held_appends.h), done
//     │ others may own the blocks? copied with the data in them (fs/files/copy_on_write.h), done
//     ├─ writes that neither grow the file nor share a block let the lock go here ─┐
//     ▼                                                                            │ in flight
//   data on the device ◄───────────────────────────────────────────────────────────┘
//   then only in memory: written ranges, size, time, the lanes' map   (fs/files/open_inode.h)
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/sabotage.h"
#include "fs/data/data_salvage.h"
#include "fs/data/data_source.h"
#include "fs/data/file_inline.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/file_size.h"
#include "fs/files/held_appends.h"
#include "fs/files/inode_table.h"
#include "fs/files/intent_flag.h"
#include "fs/files/log_stream.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/files/spare_blocks.h"
#include "fs/files/write_offers.h"
#include "fs/lanes/first_writes.h"
#include "fs/operations/operation_private.h"
#include "fs/operations/resume.h"
#include "fs/operations/write/writing.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// --- whole blocks ----------------------------------------------------------------------------

static const struct extent *run_of(const struct writing *w, uint64_t block)
{
    unsigned i = 0;
    while (block - w->runs[i].file_block >= w->runs[i].block_count)
        i++;
    return &w->runs[i];
}

// What stands around the data in one of the two blocks at its ends.
static int fill_edge(struct writing *w, uint64_t block)
{
    const struct extent *run = run_of(w, block);
    struct volume *volume = w->open->volume;
    if (run->state != EXTENT_WRITTEN_RUN && !SABOTAGE(first_write_keeps_edges))
        return 0; // zeros
    uint64_t place = run->volume_block + (block - run->file_block);
    uint8_t *bytes = w->bounce + (block - w->first_block) * BLOCK_BYTES;
    uint64_t begin = block * BLOCK_BYTES;
    struct file_piece at = {w->open->number, w->open->generation, block, {place, 1, bytes}};
    int result = data_salvage_around(volume, &at, MAX(w->offset, begin) - begin,
                                     MIN(end_of(w), begin + BLOCK_BYTES) - begin);
    // Behind the end may stand what a write put there that a crash cut off.
    if (block == w->size / BLOCK_BYTES && !SABOTAGE(grow_skip_tail_zero))
        memset(bytes + w->size % BLOCK_BYTES, 0, BLOCK_BYTES - w->size % BLOCK_BYTES);
    return result;
}

static int fill_bounce(struct writing *w)
{
    int result = 0;
    bool is_head_part = w->offset % BLOCK_BYTES != 0;
    bool is_tail_part = end_of(w) % BLOCK_BYTES != 0;
    uint64_t last = w->end_block - 1;
    w->bounce = block_buffer_new((w->end_block - w->first_block) * BLOCK_BYTES);
    if (is_head_part || (is_tail_part && last == w->first_block))
        result = fill_edge(w, w->first_block);
    if (result == 0 && is_tail_part && last != w->first_block)
        result = fill_edge(w, last);
    memcpy(w->bounce + (w->offset - w->first_block * BLOCK_BYTES), w->data, w->length);
    return result;
}

static bool needs_bounce(const struct writing *w)
{
    return w->offset % BLOCK_BYTES != 0 || w->length % BLOCK_BYTES != 0 ||
           (uintptr_t)w->data % BUFFER_ALIGNMENT != 0;
}

static uint8_t *bytes_of(const struct writing *w, const struct extent *run)
{
    uint8_t *bytes = w->bounce != NULL ? w->bounce : (uint8_t *)(uintptr_t)w->data;
    return bytes + (run->file_block - w->first_block) * BLOCK_BYTES;
}

// The block's present record stops matching when the append lands (fs/files/receipts.h).
static int announce_tail(struct writing *w)
{
    struct extent tail = w->runs[0];
    tail.block_count = 1;
    if (SABOTAGE(resume_tail_unrecorded) || w->open->receipts == NULL ||
        receipts_note(w->open, &tail, w->bounce, 0))
        return 0;
    return open_inode_flush_so_far(w->open, &w->inode);
}

static int transfer(struct writing *w)
{
    struct data_piece pieces[RUNS_MAX];
    int result = needs_bounce(w) ? fill_bounce(w) : 0;
    if (result == 0 && w->extends_tail)
        result = announce_tail(w);
    if (result != 0)
        return result;
    for (unsigned i = 0; i < w->run_count; i++) {
        const struct extent *run = &w->runs[i];
        pieces[i] = (struct data_piece){run->volume_block, run->block_count, bytes_of(w, run)};
    }
    return w->is_impatient ? data_io_write_impatiently(w->open->volume, pieces, w->run_count)
                           : data_source_write(w->source, w->open->volume, pieces, w->run_count);
}

// --- the lock --------------------------------------------------------------------------------

static void unlock(struct writing *w)
{
    live_inode_release(&w->inode, &w->set);
    w->is_unlocked = true;
}

// Whether the data may go to the device without the lock: then others may plan their writes.
static bool can_unlock(const struct writing *w)
{
    return !w->is_growing && !w->is_part && !w->is_recorded && !open_inode_is_long(w->open);
}

// Every block with data around the range's that was written keeps lanes out while it is read,
// merged and written (rule 25).
static bool shares_blocks(const struct writing *w)
{
    bool is_head_part = w->offset % BLOCK_BYTES != 0;
    bool is_tail_part = end_of(w) % BLOCK_BYTES != 0;
    return (is_head_part && run_of(w, w->first_block)->state == EXTENT_WRITTEN_RUN) ||
           (is_tail_part && run_of(w, w->end_block - 1)->state == EXTENT_WRITTEN_RUN);
}

static void begin_unlocked(struct writing *w)
{
    open_inode_get(w->open);
    w->open->writes_in_flight++;
    unlock(w);
}

static int transfer_data(struct writing *w)
{
    if (can_unlock(w))
        begin_unlocked(w);
    if (!w->is_part)
        return transfer(w);
    open_inode_begin_part_write(w->open);
    int result = transfer(w);
    open_inode_end_part_write(w->open);
    return result;
}

// --- after the data --------------------------------------------------------------------------

// By this time the next worker tells an append of this request from an equal one of another node.
static void note_mtime(const struct writing *w, uint64_t mtime_ns)
{
    struct request_progress *progress = request_progress(w->open->volume->scheduler);
    if (progress != NULL && progress->append_offset != 0)
        progress->append_mtime_ns = mtime_ns;
}

static void note_first_write(struct writing *w, const struct extent *run)
{
    if (w->commits)
        open_inode_add_written(w->open, run, NULL);
    else if (w->is_growing)
        open_inode_add_appended(w->open, run, bytes_of(w, run), end_of(w));
    else
        open_inode_add_written(w->open, run, bytes_of(w, run));
}

static void note_position(const struct writing *w)
{
    struct open_inode *open = w->open;
    if (w->offset != open->next_offset)
        open->stream_offset = w->offset;
    open->next_offset = end_of(w);
}

static void note_written(struct writing *w)
{
    struct open_inode *open = w->open;
    if (w->extends_tail && open->tail_size != 0)
        open->tail_size = end_of(w);
    for (unsigned i = 0; i < w->run_count; i++) {
        if (w->runs[i].state == EXTENT_UNWRITTEN_RUN)
            note_first_write(w, &w->runs[i]);
    }
    open_inode_note_write(open);
    note_mtime(w, atomic_load(&open->pass.modified_ns));
    note_position(w);
}

// What must happen under the lock, if it is still held.
static int finish_locked(struct writing *w)
{
    struct open_inode *open = w->open;
    if (w->commits)
        open_inode_grow_unrecorded(open, end_of(w));
    else
        open_inode_grow(open, &w->inode, end_of(w));
    return w->commits || open_inode_is_long(open) ? open_inode_flush(open, &w->inode) : 0;
}

static int end_unlocked(struct writing *w, int result)
{
    struct open_inode *open = w->open;
    open->writes_in_flight--;
    inode_table_drained(open->table);
    open_inode_put(open);
    return result;
}

// --- held appends (rule 152) -----------------------------------------------------------------

// Longer writes of whole blocks gain too little for being copied.
enum { HELD_WRITE_BYTES_MAX = 256 << 10 };

// Another node that asks for the lock again and again would find each append still to be stored.
static bool should_hold(const struct writing *w)
{
    const struct open_inode *open = w->open;
    return w->holds && w->offset >= w->size && open->owner_lock == NULL &&
           (w->length <= HELD_WRITE_BYTES_MAX || (w->offset | w->length) % BLOCK_BYTES != 0) &&
           !open_inode_has_rivals(open) && (open->held != NULL || held_appends_can_begin(open));
}

// Afterwards the write continues the held bytes, or nothing is held.
static int prepare_holding(struct writing *w)
{
    struct open_inode *open = w->open;
    if (w->holds && held_appends_continue_at(open, w->offset) && w->offset == w->size)
        return held_appends_make_room(open, &w->inode);
    if (w->holds) { // their records could fill the table
        write_offers_end(open);
        open_inode_end_writes(open);
    }
    return SABOTAGE(memory_held_overtaken) ? 0 : held_appends_store(open, &w->inode);
}

// How many bytes of the write go into the file's last block, if that is not held.
static size_t head_bytes(const struct writing *w)
{
    bool has_head = w->open->held == NULL && w->first_block * BLOCK_BYTES < w->size;
    return has_head ? MIN(w->length, BLOCK_BYTES - w->offset % BLOCK_BYTES) : 0;
}

static bool has_only_new_blocks(const struct writing *w)
{
    uint64_t first_block = w->first_block + (head_bytes(w) > 0);
    for (unsigned i = 0; i < w->run_count; i++) {
        if (extent_end(&w->runs[i]) > first_block && w->runs[i].state != EXTENT_UNWRITTEN_RUN)
            return false;
    }
    return first_block < w->end_block;
}

// As a write of its own, but the file does not grow: an append is there whole or not at all.
static int write_head(struct writing *w, size_t length)
{
    const size_t whole_length = w->length;
    w->length = length;
    w->end_block = w->first_block + 1;
    w->runs[0].block_count = w->run_count = 1;
    w->is_part = shares_blocks(w);
    int result = transfer_data(w);
    if (result == 0 && w->runs[0].state == EXTENT_UNWRITTEN_RUN)
        note_first_write(w, &w->runs[0]);
    w->length = whole_length;
    return result;
}

// -EAGAIN: no buffer is left, and the write is to be done in the usual way.
static int write_held(struct writing *w)
{
    struct open_inode *open = w->open;
    const size_t head = head_bytes(w);
    int result = head > 0 && !w->has_written_head ? write_head(w, head) : 0;
    if (result == 0 && open->receipts != NULL && !SABOTAGE(memory_held_unowned))
        result = journal_commit_ticket(open->volume->journal, open->owed_ticket);
    if (result != 0)
        return result;
    open_inode_note_write(open);
    const uint64_t modified_ns = atomic_load(&open->pass.modified_ns);
    note_mtime(w, modified_ns);
    receipts_settle_all(open);
    if (!held_appends_add(open, w->offset + head, w->data + head, w->length - head, modified_ns))
        return -EAGAIN;
    open->holds_patiently = !w->is_impatient;
    open->writes_in_place = false;
    note_position(w);
    return 0;
}

// --- one round -------------------------------------------------------------------------------

// The hole that a write behind the end leaves begins in the last block.
static int zero_old_tail(struct writing *w)
{
    bool zeroed;
    if (w->size / BLOCK_BYTES >= w->first_block || SABOTAGE(grow_skip_tail_zero))
        return 0;
    return file_size_zero_tail(&w->inode, w->open, w->size, &zeroed);
}

static bool is_in_place(const struct writing *w)
{
    uint64_t sector_mask = w->open->volume->device->sector_bytes - 1;
    bool is_in_place = !w->is_growing && ((w->offset | w->length) & sector_mask) == 0;
    for (unsigned i = 0; is_in_place && i < w->run_count; i++)
        is_in_place = w->runs[i].state == EXTENT_WRITTEN_RUN;
    return is_in_place;
}

static struct copy_patch patch_of(const struct writing *w)
{
    return (struct copy_patch){.offset = w->offset,
                               .length = w->length,
                               .data = w->data,
                               .source = w->source,
                               .ahead_blocks = w->defers_copy ? w->ahead_blocks : 0,
                               .fills_gaps = w->fills_gaps};
}

static int transfer_copy(struct writing *w, struct copy *copy)
{
    uint64_t end;
    writing_provide_early(w);
    w->open->writes_in_place = false;
    begin_unlocked(w);
    int result = copy_on_write_transfer(w->open, copy, &end);
    if (result == 0) {
        w->length = end - w->offset;
        note_written(w);
    }
    return end_unlocked(w, result);
}

static int write_copied_unlocked(struct writing *w)
{
    struct copy_patch patch = patch_of(w);
    struct copy copy;
    int result = copy_on_write_plan(&w->inode, w->open, &patch, &copy);
    return result != 0 ? result : transfer_copy(w, &copy);
}

static int write_copied(struct writing *w)
{
    struct copy_patch patch = patch_of(w);
    uint64_t end;
    int result = copy_on_write(&w->inode, w->open, &patch, w->size, &end);
    if (result != 0)
        return result;
    w->length = end - w->offset;
    w->open->writes_in_place = false;
    note_written(w);
    return finish_locked(w);
}

// Blocks stay as they are while there is a receipt for them (rule 43). A write behind the end
// changes the last block, too.
static int end_receipts(struct writing *w)
{
    struct written_range range;
    uint64_t last = w->size / BLOCK_BYTES, first = w->first_block < last ? w->first_block : last;
    if (w->open->receipts == NULL)
        return 0;
    bool has_receipt = written_ranges_find(&w->open->written, first, &range) &&
                       range.file_block < w->end_block && !receipts_allow_overwrites(w->open) &&
                       !SABOTAGE(receipt_overwritten);
    bool is_due = first_writes_are_due(write_offers_of(w->open), w->open->receipts) ||
                  open_inode_is_scattered(w->open, &w->inode) ||
                  (w->open->has_hole_records && !SABOTAGE(memory_hole_after_write));
    w->extends_tail = has_receipt && !is_due && w->offset == w->size &&
                      w->size == w->open->tail_size && w->size % BLOCK_BYTES != 0;
    return (has_receipt && !w->extends_tail) || is_due ? open_inode_flush_so_far(w->open, &w->inode)
                                                       : 0;
}

// A write that an I/O thread could have done is likely to be followed by others near it.
static int offer_neighbours(struct writing *w)
{
    if (!writing_takes_spare(w) || w->runs[0].state != EXTENT_UNWRITTEN_RUN ||
        (w->offset | w->length) % BLOCK_BYTES != 0)
        return 0;
    return write_offers_make(w->open, &w->inode, w->first_block, w->end_block);
}

static bool leaves_records(const struct writing *w, bool is_shared)
{
    bool leaves = w->is_growing || (is_shared && w->defers_copy);
    for (unsigned i = 0; !leaves && i < w->run_count; i++)
        leaves = w->runs[i].state == EXTENT_UNWRITTEN_RUN;
    return leaves;
}

// Records cost a commit for the intent flag and another to remove it (rule 76). If nodes take turns
// with one append each, it is cheaper to commit the append itself.
static bool should_commit(const struct writing *w)
{
    const struct open_inode *open = w->open;
    return open->receipts != NULL && open->wrote_once && open->write_count == 1 &&
           w->offset == w->size && !w->extends_tail && open_inode_has_rivals(open) &&
           !inode_is_claimed(&w->inode) && !intent_flag_is_set(&w->inode);
}

static int write_range(struct writing *w)
{
    bool is_shared = false;
    int result = prepare_holding(w);
    if (result == 0)
        result = end_receipts(w);
    if (result == 0)
        result = zero_old_tail(w);
    if (result == 0)
        result = writing_map_blocks(w, &is_shared);
    if (is_shared && (w->fills_gaps || writing_should_fill(w)))
        w->defers_copy = false;
    if (result == 0 && is_shared && w->defers_copy)
        w->defers_copy = spare_blocks_cover(&w->inode, w->open, SPARE_BLOCKS_ITEMS_OF_A_RECORD);
    w->has_met_shared = is_shared;
    w->commits = !is_shared && should_commit(w);
    if (result == 0 && !w->commits && leaves_records(w, is_shared))
        result = intent_flag_raise(w->open, &w->inode);
    if (result == 0 && !is_shared)
        result = offer_neighbours(w);
    if (result != 0)
        return result;
    if (w->holds && !is_shared && has_only_new_blocks(w))
        return write_held(w);
    if (w->holds && w->open->held != NULL) // its blocks are planned as unwritten
        return -EAGAIN;
    if (is_shared)
        return w->defers_copy ? write_copied_unlocked(w) : write_copied(w);
    w->is_part = shares_blocks(w);
    w->open->writes_in_place = is_in_place(w);
    if (SABOTAGE(write_size_before_data) && w->is_growing) {
        open_inode_grow(w->open, &w->inode, end_of(w));
        open_inode_flush(w->open, &w->inode);
    }
    result = transfer_data(w);
    if (result == 0)
        note_written(w);
    if (w->is_unlocked)
        return end_unlocked(w, result);
    return result != 0 ? result : finish_locked(w);
}

// A copy that runs without the lock must keep other writes out of all the blocks that it copies.
static int acquire_range(struct writing *w)
{
    struct open_inode *open = w->open;
    uint64_t first = w->first_block / COPY_UNIT_BLOCKS * COPY_UNIT_BLOCKS;
    uint64_t end = (w->end_block + COPY_UNIT_BLOCKS - 1) / COPY_UNIT_BLOCKS * COPY_UNIT_BLOCKS;
    struct extent run = {.is_shared = false};
    if (open->receipts != NULL && end <= inode_size(&w->inode) / BLOCK_BYTES) {
        int result = file_map_lookup(&w->inode, open, w->first_block, &run);
        if (result != 0)
            return result;
    }
    w->defers_copy = run.is_shared;
    if (w->defers_copy) {
        w->ahead_blocks = log_stream_blocks_to_copy(open, &w->inode, w->first_block, w->end_block);
        end += w->ahead_blocks;
    }
    if (!w->defers_copy || SABOTAGE(receipt_copy_narrow)) {
        first = w->first_block;
        end = w->end_block;
    }
    block_range_acquire(&open->block_ranges, &w->range, first, end - 1);
    write_offers_take_back(open, w->first_block, w->end_block);
    return 0;
}

static int write_held_range(struct writing *w)
{
    struct copy_patch patch = patch_of(w);
    struct copy copy;
    if (writing_takes_spare(w) && !receipts_allow_overwrites(w->open) &&
        copy_on_write_plan_again(&w->inode, w->open, &patch, &copy))
        return transfer_copy(w, &copy);
    int result = write_range(w);
    if (result == -EAGAIN && w->holds) {
        free(w->bounce);
        w->bounce = NULL;
        w->holds = w->is_part = false;
        w->end_block = howmany(end_of(w), BLOCK_BYTES);
        result = write_range(w);
    }
    w->has_failed_to_fill =
        w->fills_gaps && (result == -ENOSPC || result == -EDQUOT || result == -ERROR_JOURNAL_FULL);
    if (w->has_failed_to_fill)
        result = write_range(w);
    // There is no space for a copy. Perhaps none is needed, which is now worth waiting to know.
    return result == -ENOSPC && w->has_met_shared && !w->is_unlocked ? write_range(w) : result;
}

static int write_blocks(struct writing *w)
{
    w->first_block = w->offset / BLOCK_BYTES;
    w->end_block = (end_of(w) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    w->size = open_inode_size(w->open, &w->inode);
    w->is_growing = end_of(w) > w->size;
    w->holds = should_hold(w);
    open_inode_trim_hole(w->open, &w->inode, w->offset);
    int result = open_inode_publish(w->open, &w->inode, w->first_block, w->end_block);
    if (result == 0)
        result = acquire_range(w);
    if (result != 0)
        return result;
    result = write_held_range(w);
    block_range_release(&w->open->block_ranges, &w->range);
    free(w->bounce);
    return result;
}

static int write_inline(struct writing *w)
{
    int result = file_inline_write(&w->inode, w->offset, w->data, w->length);
    if (result != 0)
        return result;
    note_mtime(w, resume_time_ns(inode_time(&w->inode, INODE_MODIFIED)));
    pass_grow(&w->open->pass, inode_size(&w->inode));
    w->open->stream_offset = 0;
    w->open->next_offset = end_of(w);
    return 0;
}

static int write_locked(struct writing *w)
{
    w->open->has_written = true;
    w->open->write_count++;
    int result = file_size_settle(&w->inode);
    if (result == 0)
        result = file_can_be_inline(&w->inode, end_of(w));
    if (result == 1)
        return write_inline(w);
    if (result == 0)
        result = file_is_inline(&w->inode);
    w->has_written_head = result == 1 && w->holds && w->offset == inode_size(&w->inode);
    if (result == 1)
        result = file_inline_to_block_with(&w->inode, w->data, w->has_written_head ? w->length : 0);
    return result != 0 ? result : write_blocks(w);
}

static int check_protection(const struct writing *w, bool appends)
{
    if (open_inode_is_shut_out(w->open, &w->inode))
        return -EBUSY;
    if (w->is_page) // mapped before the file was protected
        return 0;
    bool is_allowed = !inode_is_immutable(&w->inode) && (!inode_is_protected(&w->inode) || appends);
    return is_allowed ? 0 : -EPERM;
}

// The part of the range that this round writes; of pages what lies inside the file.
static int place(struct writing *w, const struct open_file *file, uint64_t offset, size_t length)
{
    uint64_t size = open_inode_size(w->open, &w->inode);
    bool appends = (file->flags & O_APPEND) != 0 && !w->is_page;
    if (appends)
        offset = SABOTAGE(append_at_known_end) ? pass_size(&w->open->pass) : size;
    struct request_progress *progress = request_progress(w->open->volume->scheduler);
    if (appends && progress != NULL && progress->append_offset == 0)
        progress->append_offset = offset + 1;
    w->offset = offset;
    uint64_t room = PIECE_BYTES_MAX - (w->is_whole ? 0 : w->offset % BLOCK_BYTES);
    uint64_t to_size = w->offset < size ? size - w->offset : 0;
    if (w->is_page && room > to_size)
        room = to_size;
    w->length = length < room ? length : room;
    if (w->offset + w->length > FORMAT_FILE_BYTES_MAX)
        return -EFBIG;
    return check_protection(w, appends);
}

// A write and a page that is written back both take their place in the order under the lock.
static int write_in_order(struct writing *w, struct recent_write *recent)
{
    struct recent_writes *writes = &w->open->recent_writes;
    uint8_t *merged = NULL;
    if (w->is_page)
        merged = recent_writes_apply(writes, w->offset, w->data, w->length);
    else if (w->source == NULL) // a disk with a claim has no writable mapping
        recent_writes_add(writes, recent, w->offset, w->data, w->length);
    w->data = merged != NULL ? merged : w->data;
    int result = write_locked(w);
    free(merged);
    return result;
}

// With write-intent records of its own, the file needs none in the intent log. Only such a file's
// copies let the lock go.
static void record_write(struct open_file *file, const struct writing *w, const uint8_t *data)
{
    struct open_inode *open = w->open;
    struct volume *volume = open->volume;
    if (w->is_unlocked || open->receipts != NULL || volume->intent_log == NULL) {
        file->lacks_record = true;
        return;
    }
    const bool is_pending = open_inode_has_unmapped(open) && !SABOTAGE(repeat_write_ends_early);
    const struct change_request change = {
        .of = {.kind = CHANGE_WRITE, .inode = open->number, .offset = w->offset},
        .data = data,
        .data_bytes = w->length};
    const struct change_trace trace = {.ticket = is_pending ? CHANGE_PENDING : open->ticket,
                                       .count = 1,
                                       .inodes = {live_inode_identify(&w->inode)}};
    const uint64_t record =
        intent_log_add(volume->intent_log, &change, &trace, open->pending_record);
    file->lacks_record |= record == 0;
    if (record != 0 && is_pending)
        open->pending_record = record;
}

// Bytes written; the rest is for the next round. `recent` is the caller's to remove; NULL: these
// are pages that the kernel writes back.
static ssize_t write_round(struct open_file *file, struct recent_write *recent, uint64_t *offset,
                           const uint8_t *data, struct data_source *source, size_t length)
{
    bool is_page = recent == NULL;
    struct writing *w = calloc(1, sizeof(*w));
    CHECK(w != NULL);
    w->is_impatient = file->is_impatient;
    w->is_whole = file->writes_whole && !is_page;
    w->open = file->inode;
    w->data = data;
    w->source = source;
    w->is_page = is_page;
    w->is_recorded = file->records_writes && !is_page;
    w->holds = file->holds_appends && !is_page;
    w->set.flags = is_page ? LOCK_FOR_KERNEL_WRITE : 0;
    int result =
        live_inode_acquire(&w->inode, &w->set, w->open->volume, w->open->number, LOCK_EXCLUSIVE);
    if (result == 0) {
        result = place(w, file, *offset, length);
        if (result == 0 && w->length > 0)
            result = write_in_order(w, recent);
        w->open->volume->page_write_count += is_page;
        if (result == 0 && w->is_recorded)
            record_write(file, w, data);
        if (!w->is_unlocked)
            live_inode_release(&w->inode, &w->set);
    }
    if (w->early_ticket != 0) // an error reaches the writes that need it
        journal_commit_ticket(w->open->volume->journal, w->early_ticket);
    *offset = end_of(w);
    ssize_t written = result == 0 ? (ssize_t)w->length : result;
    free(w);
    return written;
}

ssize_t operation_write_pages(struct volume *volume, struct open_file *file, uint64_t offset,
                              const void *buffer, size_t length)
{
    int result = transaction_check_writable(volume);
    size_t done = 0;
    if (result != 0)
        return result;
    file->has_allocated = true;
    while (done < length) {
        ssize_t written =
            write_round(file, NULL, &offset, (const uint8_t *)buffer + done, NULL, length - done);
        if (written < 0)
            return written;
        if (written == 0)
            break;
        done += (size_t)written;
    }
    return (ssize_t)length;
}

// One round, and the kernel keeps no older pages.
static ssize_t write_and_tell(struct open_file *file, uint64_t *offset, const uint8_t *data,
                              struct data_source *source, size_t length)
{
    struct open_inode *open = file->inode;
    struct recent_write recent = {.is_added = false};
    ssize_t written = write_round(file, &recent, offset, data, source, length);
    int result = written <= 0 ? 0
                              : page_loans_written(&open->pages, open->volume->locks, open->number,
                                                   *offset - (uint64_t)written, (uint64_t)written);
    recent_writes_remove(&open->recent_writes, &recent);
    return result != 0 ? result : written;
}

// Whether nothing but the transfer to the LUN looks at the data.
static bool can_leave_data(const struct open_file *file, uint64_t offset, const void *buffer,
                           size_t length)
{
    return !receipts_need_checksums(file->inode) && !file->is_impatient &&
           (offset | length) % BLOCK_BYTES == 0 && (uintptr_t)buffer % BUFFER_ALIGNMENT == 0 &&
           !operation_writes_together(file, offset, length);
}

ssize_t operation_write(struct volume *volume, struct open_file *file, uint64_t offset,
                        const void *buffer, size_t length)
{
    return operation_write_from(volume, file, offset, buffer, NULL, length);
}

ssize_t operation_write_from(struct volume *volume, struct open_file *file, uint64_t offset,
                             const void *buffer, struct data_source *source, size_t length)
{
    int result = transaction_check_writable(volume);
    size_t done = 0;
    if (result == 0 && source != NULL && !can_leave_data(file, offset, buffer, length)) {
        result = data_source_load(source);
        source = NULL;
    }
    if (result != 0)
        return result;
    file->has_allocated = true;
    if (!file->records_writes && operation_writes_together(file, offset, length)) {
        ssize_t written = operation_write_together(file, offset, buffer, length);
        if (written != 0)
            return written;
    }
    while (done < length) {
        ssize_t written =
            write_and_tell(file, &offset, (const uint8_t *)buffer + done, source, length - done);
        // Shared blocks take several rounds. An append that has begun could not be repeated.
        bool may_be_short = !file->writes_whole || (file->flags & O_APPEND) != 0;
        if (written < 0)
            return done > 0 && may_be_short ? (ssize_t)done : written;
        done += (size_t)written;
    }
    return (ssize_t)done;
}
