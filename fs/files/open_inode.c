// SPDX-License-Identifier: Apache-2.0
// Life, passes and the view of an open inode; how it gets to the disk is open_inode_flush.c.
//
//   a lane writes                  the core takes the right away (quiesce, truncate, ...)
//     pass_enter: counted            pass_revoke
//     pwrite ...                     waits: the count, and writes_in_flight of the core
//     modified_ns = now
//     pass_leave: 0 ──drained──►     goes on: what was written is complete, its time is noted
#include "fs/files/open_inode.h"

#include <errno.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/error.h"
#include "base/log.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "base/sabotage.h"
#include "fs/cache/cache.h"
#include "fs/data/relatime.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_blocks.h"
#include "fs/files/held_appends.h"
#include "fs/files/inode_table_private.h"
#include "fs/files/intent_flag.h"
#include "fs/files/live_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/files/reaper.h"
#include "fs/files/receipts.h"
#include "fs/files/shown_extents.h"
#include "fs/files/write_offers.h"
#include "fs/lanes/first_writes.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/structures/attributes.h"
#include "fs/volume/volume.h"

enum {
    WRITTEN_RANGES_MAX = 4096, // then they are flushed
    HOLE_BLOCKS_MIN = 16,      // a shorter hole is not worth a transaction and a gap on the LUN
};

// Longer than between two flushes of times, for which each node needs the file alone for a moment.
static const uint64_t rivals_ns = 20000000000;
static const uint64_t holder_poll_ns = 1000000;

// --- life --------------------------------------------------------------------------------------

static void on_drained(struct pass *pass)
{
    inode_table_wake(pass->context);
}

struct open_inode *open_inode_new_unlocked(struct volume *volume, uint64_t number,
                                           uint64_t generation, struct cluster_lock *open_lock)
{
    struct open_inode *open = calloc(1, sizeof(*open));
    CHECK(open != NULL && cluster_lock_is_held(open_lock, LOCK_SHARED));
    open->table = volume->inodes;
    open->volume = volume;
    open->number = number;
    open->generation = generation;
    open->handles = 1;
    open->open_lock = open_lock;
    open->has_unknown_changes = true;
    pass_init(&open->pass, on_drained, volume->inodes);
    open->pass.pool = inode_table_pass_pool(volume->inodes);
    written_ranges_init(&open->written);
    TAILQ_INIT(&open->recent_writes);
    block_ranges_init(&open->block_ranges, volume->scheduler);
    inode_table_enter(volume->inodes, open);
    return open;
}

struct open_inode *open_inode_new(struct volume *volume, const struct inode *inode,
                                  struct cluster_lock *open_lock)
{
    struct open_inode *open =
        open_inode_new_unlocked(volume, inode->number, inode_generation(inode), open_lock);
    open->shown_ticket = journal_block_ticket(&inode->block->journal);
    // What lanes write now depends on the extents that an earlier descriptor left uncommitted.
    if (!SABOTAGE(resume_forgets_earlier_changes))
        open->ticket = open->owed_ticket = open->shown_ticket;
    atomic_store(&open->pass.is_unsettled, open->ticket != 0);
    return open;
}

static void destroy(struct open_inode *open)
{
    struct volume *volume = open->volume;
    uint64_t number = open->number, generation = open->generation;
    bool is_unlinked = open->is_unlinked;
    if (open->held != NULL && volume_may_continue(volume)) { // else the next worker stores them
        open_inode_note_loss(open, -EIO);
        held_appends_discard(open);
    }
    if (volume_may_continue(volume))
        open_inode_end_pending_records(open, NULL);
    inode_table_leave(open->table, open);
    first_writes_free(atomic_load(&open->pass.first_writes));
    pass_deinit(&open->pass);
    inode_table_sweep_soon(open->table);
    pending_copies_clear(&open->copies);
    written_ranges_deinit(&open->written);
    cluster_lock_release(open->open_lock, LOCK_SHARED);
    cluster_lock_put(open->open_lock);
    free(open);
    if (is_unlinked)
        reaper_add(inode_table_reaper(volume), number, generation);
}

void open_inode_get(struct open_inode *open)
{
    open->users++;
}

void open_inode_put(struct open_inode *open)
{
    CHECK(open->users > 0);
    if (--open->users == 0 && open->handles == 0)
        destroy(open);
}

// --- closing -----------------------------------------------------------------------------------

enum {
    RETURN_PATIENCE = 4,   // 400 ms
    LEFT_BLOCKS_MAX = 256, // 1 MiB
    LEFT_SHARE = 4,        // of the file's size
};

void open_inode_note_ahead(struct open_inode *open, uint64_t first, uint64_t end)
{
    if (open->ahead_end == 0 || first < open->ahead_first)
        open->ahead_first = first;
    if (end > open->ahead_end)
        open->ahead_end = end;
}

// Blocks allocated ahead that lie behind the end and hold nothing.
static int trim_ahead_by(struct open_inode *open, struct inode *inode,
                         int (*remove)(struct inode *inode, uint64_t first, uint64_t count))
{
    uint64_t size_blocks = (open_inode_size(open, inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    uint64_t first = open->ahead_first > size_blocks ? open->ahead_first : size_blocks;
    uint64_t end = open->ahead_end;
    open->ahead_first = open->ahead_end = 0;
    if (first >= end)
        return 0;
    open_inode_drain(open);
    return remove(inode, first, end - first);
}

static int trim_ahead(struct open_inode *open, struct inode *inode)
{
    return trim_ahead_by(open, inode, file_blocks_remove);
}

static bool is_little_ahead(struct open_inode *open, struct inode *inode)
{
    uint64_t size_blocks = (open_inode_size(open, inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    uint64_t share = size_blocks / LEFT_SHARE;
    return open->ahead_end <= size_blocks + (share < LEFT_BLOCKS_MAX ? share : LEFT_BLOCKS_MAX);
}

// As a discard, it does not wait for the group of a stalled node (rule 137).
static void trim_ahead_now(struct open_inode *open, bool spares_little)
{
    struct inode inode;
    if (inode_load(&inode, open->volume, open->number) != 0)
        return;
    if (!spares_little || !is_little_ahead(open, &inode)) {
        open_inode_drain(open);
        if (open_inode_flush(open, &inode) == 0)
            trim_ahead_by(open, &inode, file_blocks_discard);
    }
    open->ahead_blocks = 0;
    inode_unload(&inode);
}

void open_inode_leave_ahead(struct open_inode *open)
{
    if (open->ahead_end != 0)
        trim_ahead_now(open, open_inode_has_rivals(open));
    open->ahead_blocks = 0;
}

// The caller may be writing back a page for which the lock's demotion waits.
void open_inode_return_ahead(struct open_inode *open)
{
    LOCK_SET(set);
    set.flags = lock_patience(RETURN_PATIENCE);
    lock_set_add(&set, lock_name_inode(open->number), LOCK_EXCLUSIVE);
    if (open->ahead_end == 0 || lock_set_acquire(&set, open->volume) != 0)
        return;
    trim_ahead_now(open, false);
    lock_set_release(&set);
}

void open_inode_trim_ahead(struct open_inode *open)
{
    struct inode inode;
    if (open->ahead_end == 0 || inode_load(&inode, open->volume, open->number) != 0)
        return;
    trim_ahead(open, &inode);
    inode_unload(&inode);
}

void open_inode_trim_hole(struct open_inode *open, struct inode *inode, uint64_t hole_end)
{
    if (open == NULL)
        return;
    uint64_t size_blocks = (open_inode_size(open, inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    uint64_t first = open->ahead_first > size_blocks ? open->ahead_first : size_blocks;
    uint64_t end =
        hole_end / BLOCK_BYTES < open->ahead_end ? hole_end / BLOCK_BYTES : open->ahead_end;
    if (first + HOLE_BLOCKS_MIN > end)
        return;
    open->ahead_first = end;
    open->ahead_blocks = 0;
    open_inode_drain(open);
    file_blocks_discard(inode, first, end - first);
}

// With the lock held EXCLUSIVE if anything is to be changed.
static int settle_loaded(struct open_inode *open, struct inode *inode, bool changes)
{
    open->is_unlinked = inode_link_count(inode) == 0;
    if (!changes) {
        open->has_left_aside = open->has_left_aside && copy_on_write_has_unused(open, inode);
        return 0;
    }
    // An unlinked file is flushed, too: another node may have it open.
    int result = open_inode_flush(open, inode);
    if (result == 0)
        result = trim_ahead(open, inode);
    if (open->has_left_aside && copy_on_write_has_unused(open, inode))
        open->has_aside = true;
    open->has_left_aside = false;
    if (result == 0 && open->has_aside)
        result = copy_on_write_end(open, inode);
    if (result == 0)
        intent_flag_end(open, inode);
    return result;
}

// A time of access alone does not take the inode away from another node, but once a day.
static bool has_due_access(const struct open_inode *open, const struct cluster_lock *lock)
{
    return open_inode_has_access(open) &&
           (open->volume->options.strict_atime || cluster_lock_is_cached(lock, LOCK_EXCLUSIVE));
}

static bool has_own_flag(const struct open_inode *open, const struct cluster_lock *lock)
{
    return open->has_written && open->may_have_flag && cluster_lock_is_cached(lock, LOCK_EXCLUSIVE);
}

// The last handle was closed.
static int settle(struct open_inode *open)
{
    struct inode inode;
    struct volume *volume = open->volume;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_inode(open->number));
    bool changes = volume->journal != NULL &&
                   (open_inode_is_dirty(open) || open->ahead_end != 0 || open->has_aside ||
                    has_own_flag(open, lock) || has_due_access(open, lock));
    enum lock_mode mode = changes ? LOCK_EXCLUSIVE : LOCK_SHARED;
    int result = changes ? freeze_enter(volume->freeze) : 0;
    bool has_entered = changes && result == 0;
    if (result == 0)
        result = cluster_lock_acquire(lock, mode, 0);
    if (result == 0) {
        result = inode_load(&inode, volume, open->number);
        if (result == 0) {
            result = settle_loaded(open, &inode, changes);
            inode_unload(&inode);
        }
        cluster_lock_release(lock, mode);
    }
    if (has_entered)
        freeze_leave(volume->freeze);
    // An operation that has the lock uses the open inode without a reference. The lock waits for
    // it, but not once the volume has failed.
    while (volume_check(volume) != 0 && cluster_lock_is_held(lock, LOCK_EXCLUSIVE))
        environment_sleep(volume->environment, holder_poll_ns);
    cluster_lock_put(lock);
    return result;
}

int open_inode_close(struct open_inode *open)
{
    int result = 0;
    CHECK(open->handles > 0);
    open_inode_get(open);
    if (--open->handles == 0)
        result = settle(open);
    if (open->handles == 0 && result == 0 && open->has_left_aside)
        copy_on_write_return_unused(open, true);
    if (result == 0)
        result = open->write_error;
    open_inode_put(open);
    return result;
}

bool open_inode_is_untouched(const struct open_inode *open)
{
    return !open_inode_is_dirty(open) && open->ahead_end == 0 && !open->has_aside &&
           !open->has_left_aside && !open->has_written && open->write_error == 0 &&
           !open_inode_has_access(open);
}

void open_inode_close_untouched(struct open_inode *open)
{
    CHECK(open->handles > 0 && open_inode_is_untouched(open));
    open_inode_get(open);
    open->handles--;
    open_inode_put(open);
}

// --- looking -----------------------------------------------------------------------------------

uint64_t open_inode_size(const struct open_inode *open, const struct inode *inode)
{
    return open != NULL && open->has_size ? open->size : inode_size(inode);
}

bool open_inode_time_counts(const struct open_inode *open, uint64_t modified_ns,
                            struct timespec changed)
{
    if (modified_ns == 0 || !open->has_late_time)
        return modified_ns != 0;
    return timespec_is_after(timespec_from_ns(modified_ns), changed);
}

bool open_inode_time_replaces(struct timespec written, struct timespec modified,
                              struct timespec changed)
{
    return timespec_is_after(written, modified) || timespec_is_after(modified, changed);
}

void open_inode_overlay(const struct open_inode *open, struct attributes *attributes)
{
    struct stat *stat = &attributes->stat;
    if (open->has_size)
        stat->st_size = (off_t)open->size;
    uint64_t modified_ns = atomic_load(&open->pass.modified_ns);
    struct timespec modified = timespec_from_ns(modified_ns);
    bool counts = open_inode_time_counts(open, modified_ns, stat->st_ctim);
    if (counts && open_inode_time_replaces(modified, stat->st_mtim, stat->st_ctim))
        stat->st_mtim = modified;
    if (counts && timespec_is_after(modified, stat->st_ctim))
        stat->st_ctim = modified;
    uint64_t accessed_ns = atomic_load(&open->pass.accessed_ns);
    if (accessed_ns != 0 && relatime_is_due(&open->volume->options, stat->st_atim, stat->st_mtim,
                                            stat->st_ctim, timespec_from_ns(accessed_ns)))
        stat->st_atim = timespec_from_ns(accessed_ns);
}

bool open_inode_is_shut_out(const struct open_inode *open, const struct inode *inode)
{
    return inode_is_claimed(inode) && (open == NULL || !open->keeps_claim) &&
           !SABOTAGE(disk_lets_others_write);
}

// --- passes ------------------------------------------------------------------------------------

// What the node's right covers, and what the core does not keep to itself: writes of pages that the
// kernel keeps, for it must be told.
static unsigned kinds_covered(const struct open_inode *open)
{
    struct lock_table *locks = open->volume->locks;
    struct cluster_lock *lock = cluster_lock_get(locks, lock_name_inode(open->number));
    unsigned kinds = 0;
    bool has_pages = (cluster_lock_loans(lock) & LOAN_PAGES) != 0;
    if (cluster_lock_is_cached(lock, LOCK_SHARED))
        kinds |= PASS_READ;
    if (kinds != 0 && page_loans_cover(&open->pages, lock))
        kinds |= PASS_FILL;
    if (cluster_lock_may_write_data(lock) && open->part_writers == 0 &&
        open->volume->journal != NULL && !open->is_protected && !has_pages &&
        freeze_lets_write(open->volume->freeze))
        kinds |= PASS_WRITE;
    cluster_lock_put(lock);
    return kinds;
}

// A crash may have left blocks aside.
static int look_aside(struct open_inode *open, struct inode *inode)
{
    int result = past_blocks_or_spare_exist(inode);
    if (result == 1)
        open_inode_note_aside(open);
    return result == 1 ? 0 : result;
}

// What I/O threads have read stays true while no other node, and no route, writes the file (rule
// 154). A drain ends the tag.
static void allow_cached_reads(struct open_inode *open, const struct inode *inode)
{
    struct volume *volume = open->volume;
    if (atomic_load(&open->pass.read_tag) != 0 || inode_is_claimed(inode))
        return;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_inode(open->number));
    if (!cluster_lock_may_write_data(lock) || cluster_lock_is_cached(lock, LOCK_EXCLUSIVE))
        atomic_store(&open->pass.read_tag, ++volume->last_read_tag);
    cluster_lock_put(lock);
}

static int publish(struct open_inode *open, struct inode *inode, unsigned kinds)
{
    struct shown_extents shown = {0};
    if (open->pass.wait_count > 0 || pass_resume(&open->pass, kinds))
        return 0;
    int result = (kinds & PASS_WRITE) != 0 ? look_aside(open, inode) : 0;
    if (result == 0)
        result = shown_extents_collect(open, inode, &shown);
    // Reading the map may have waited: pages may be lent by now, or a freeze have begun.
    if (result == 0 && open->pass.wait_count == 0) {
        open->pass.is_partial = shown.is_partial;
        pass_publish(&open->pass, kinds & kinds_covered(open), open_inode_size(open, inode),
                     shown.extents, shown.count);
        inode_table_sweep_soon(open->table);
    }
    free(shown.extents);
    return result;
}

int open_inode_publish(struct open_inode *open, struct inode *inode, uint64_t first_block,
                       uint64_t end_block)
{
    open->is_protected = inode_is_protected(inode) || open_inode_is_shut_out(open, inode);
    quota_writer_set_owners(open->volume->quota, &open->quota_writer, inode_uid(inode),
                            inode_gid(inode), inode_project(inode));
    unsigned kinds = kinds_covered(open);
    int result = (kinds & ~pass_kinds(&open->pass)) != 0 ? publish(open, inode, kinds) : 0;
    allow_cached_reads(open, inode);
    if (result == 0 && open->pass.is_partial && pass_is_published(&open->pass))
        result = shown_extents_add(open, inode, first_block, end_block);
    return result;
}

int open_inode_publish_under(struct open_inode *open, struct inode *inode, enum lock_right keep)
{
    unsigned covered = keep == RIGHT_TOGETHER ? PASS_READ | PASS_WRITE : PASS_READ;
    if (keep != RIGHT_TOGETHER)
        allow_cached_reads(open, inode);
    return publish(open, inode, kinds_covered(open) & covered);
}

void open_inode_note_rivals(struct open_inode *open)
{
    struct environment *environment = open->volume->environment;
    open->rivals_until_ns = environment_boot_ns(environment) + rivals_ns;
}

bool open_inode_has_rivals(const struct open_inode *open)
{
    return environment_boot_ns(open->volume->environment) < open->rivals_until_ns;
}

void open_inode_drain(struct open_inode *open)
{
    if (open == NULL)
        return;
    pass_revoke(&open->pass, PASS_ALL);
    write_offers_end(open);
    if (SABOTAGE(pass_skip_drain))
        return;
    pass_begin_wait(&open->pass);
    while (!pass_is_idle(&open->pass) || open->writes_in_flight > 0)
        inode_table_wait_drained(open->table);
    pass_end_wait(&open->pass);
    atomic_store(&open->pass.read_tag, 0);
}

void open_inode_begin_part_write(struct open_inode *open)
{
    open->part_writers++;
    if (SABOTAGE(part_write_beside_lanes))
        return;
    pass_rest(&open->pass);
    pass_begin_wait(&open->pass);
    while (!pass_is_idle(&open->pass))
        inode_table_wait_drained(open->table);
    pass_end_wait(&open->pass);
}

void open_inode_end_part_write(struct open_inode *open)
{
    if (--open->part_writers == 0)
        pass_resume(&open->pass, kinds_covered(open));
}

// Lanes that went on would write to the old blocks what was copied already (rule 3).
void open_inode_end_writes(struct open_inode *open)
{
    while (open->writes_in_flight > 0)
        inode_table_wait_drained(open->table);
}

void open_inode_await_lanes(struct open_inode *open)
{
    open->part_writers++;
    pass_rest(&open->pass);
    pass_begin_barrier(&open->pass);
    while (pass_has_barrier(&open->pass))
        inode_table_wait_drained(open->table);
    pass_end_wait(&open->pass);
    open_inode_end_part_write(open);
}

void open_inode_close_range(struct open_inode *open, uint64_t first_block, uint64_t end_block)
{
    if (open == NULL)
        return;
    pass_close_range(&open->pass, first_block, end_block);
    write_offers_end(open);
    if (!SABOTAGE(range_not_awaited))
        open_inode_await_lanes(open);
    open_inode_end_writes(open);
}

void open_inode_open_range(struct open_inode *open)
{
    if (open == NULL)
        return;
    if (atomic_load(&open->pass.read_tag) != 0) // the range may have got other blocks
        atomic_store(&open->pass.read_tag, ++open->volume->last_read_tag);
    pass_open_range(&open->pass);
}

// --- what is only in memory --------------------------------------------------------------------

void open_inode_add_written(struct open_inode *open, const struct extent *run, const void *data)
{
    struct pass_extent extent = {run->file_block, run->volume_block, run->block_count, false,
                                 false};
    written_ranges_add(&open->written, run->file_block, run->block_count);
    open->written_changes++;
    if (shown_extents_include_written(open))
        pass_extend(&open->pass, 0, &extent);
    if (open->receipts != NULL && (data == NULL || !receipts_note(open, run, data, 0)))
        open->lacks_receipts = true;
    inode_table_note_dirty(open->table);
}

void open_inode_add_appended(struct open_inode *open, const struct extent *run, const void *data,
                             uint64_t end)
{
    struct extent whole = *run, tail = *run;
    bool has_tail =
        open->receipts != NULL && end % BLOCK_BYTES != 0 && extent_end(run) > end / BLOCK_BYTES;
    whole.block_count -= has_tail;
    if (whole.block_count > 0)
        open_inode_add_written(open, &whole, data);
    if (!has_tail)
        return;
    tail.file_block += whole.block_count;
    tail.volume_block += whole.block_count;
    tail.block_count = 1;
    open_inode_add_written(open, &tail, (const uint8_t *)data + whole.block_count * BLOCK_BYTES);
    open->tail_size = end;
}

void open_inode_add_copy(struct open_inode *open, const struct pending_copy *copy, const void *data)
{
    struct extent run = copy->spare;
    run.file_block = copy->file_block;
    pending_copies_add(&open->copies, copy);
    written_ranges_add(&open->written, run.file_block, run.block_count);
    open->written_changes++;
    bool is_recorded =
        open->receipts != NULL && data != NULL && receipts_note(open, &run, data, RECEIPT_COPY);
    open->lacks_receipts |= open->receipts != NULL && !is_recorded;
    bool is_writable =
        is_recorded && (receipts_allow_overwrites(open) || SABOTAGE(receipt_copy_writable)) &&
        (receipts_have_owned_blocks(open) || SABOTAGE(receipt_copy_writable_unowned));
    const struct pass_extent extent = {run.file_block, run.volume_block, run.block_count,
                                       !is_writable, true};
    if (!SABOTAGE(receipt_copy_hidden))
        pass_fill(&open->pass, &extent, 1);
    open_inode_note_aside(open);
}

void open_inode_grow(struct open_inode *open, const struct inode *inode, uint64_t size)
{
    if (size <= open_inode_size(open, inode))
        return;
    open->has_size = true;
    open->size = size;
    receipts_note_size(open);
    pass_grow(&open->pass, size);
    inode_table_note_dirty(open->table);
}

void open_inode_grow_unrecorded(struct open_inode *open, uint64_t size)
{
    open->has_size = true;
    open->size = size;
    pass_grow(&open->pass, size);
    inode_table_note_dirty(open->table);
}

void open_inode_note_aside(struct open_inode *open)
{
    open->has_aside = true;
    inode_table_note_dirty(open->table);
}

void open_inode_note_write(struct open_inode *open)
{
    atomic_store(&open->pass.modified_ns, (uint64_t)environment_wall_ns(open->volume->environment));
    inode_table_note_dirty(open->table);
}

void open_inode_note_read(struct open_inode *open)
{
    atomic_store(&open->pass.accessed_ns, (uint64_t)environment_wall_ns(open->volume->environment));
}

bool open_inode_has_access(const struct open_inode *open)
{
    return atomic_load(&open->pass.accessed_ns) != 0 && relatime_is_kept(&open->volume->options) &&
           freeze_lets_write(open->volume->freeze);
}

bool open_inode_has_unmapped(const struct open_inode *open)
{
    return !written_ranges_is_empty(&open->written) || open->has_size || open->has_hole_records ||
           write_offers_have_results(open);
}

bool open_inode_is_dirty(const struct open_inode *open)
{
    return open_inode_has_unmapped(open) || atomic_load(&open->pass.modified_ns) != 0;
}

// With write-intent records, their table sets the limit.
bool open_inode_is_long(const struct open_inode *open)
{
    return open->receipts == NULL && open->written.count >= WRITTEN_RANGES_MAX;
}

void open_inode_cut(struct open_inode *open, uint64_t size)
{
    uint64_t end_block = (size + BLOCK_BYTES - 1) / BLOCK_BYTES;
    written_ranges_remove(&open->written, end_block, EXTENT_FILE_BLOCKS);
    if (open->has_size && open->size > size)
        open->size = size;
}

void open_inode_discard(struct open_inode *open, int error)
{
    open_inode_note_loss(open, error);
    held_appends_discard(open);
    write_offers_end(open);
    struct receipt_counts counts = {0};
    if (open->receipts != NULL)
        counts = write_offers_collect_counting(open);
    write_offers_collect(open);
    pending_copies_clear(&open->copies);
    written_ranges_deinit(&open->written);
    if (open->receipts != NULL)
        first_writes_drop_receipts(write_offers_of(open), open->receipts, counts);
    open->receipt_round++;
    open->recorded_size = open->tail_size = 0;
    open->has_size = open->has_hole_records = false;
}

void open_inode_end_pending_records(struct open_inode *open, const struct inode *inode)
{
    if (open->pending_record != 0)
        intent_log_set_pending(open->volume->intent_log, open->pending_record,
                               inode != NULL ? open->ticket : 0,
                               inode != NULL ? live_inode_identify(inode).stamp : 0);
    open->pending_record = 0;
}

// Front ends repeat a request that lacked space, and the second fsync would succeed.
void open_inode_note_loss(struct open_inode *open, int error)
{
    log_error(open->volume->log, error_is_check(error) ? -error : 0,
              "inode %llu: cannot commit the most recent writes: %s",
              (unsigned long long)open->number, error_text(error));
    lost_writes_add(volume_lost_writes(open->volume), open->number, open->generation);
    inode_table_note_loss(open->table, open->number);
    open_inode_end_pending_records(open, NULL);
    open->write_error = error == -ENOSPC || error == -EDQUOT ? -EIO : error;
}
