// SPDX-License-Identifier: Apache-2.0
// An inode that this node has open: one object for all of its handles. It keeps LOCK_OPEN SHARED,
// so that nobody frees the file, and holds what is newer than the inode on disk while this node's
// right to the inode is EXCLUSIVE:
//
//   first write ─► data on the device ─► `written`, `size`, modified_ns      in memory
//                                          │ flush: fsync, close, quiesce, a timer
//                                          ▼
//                                        map and inode, in a transaction that waits for the data
//
// Whoever looks at the file on this node sees the newer state (file_map_lookup, open_inode_size,
// open_inode_overlay); before another node can look, quiesce flushes.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uthash.h>

#include "fs/data/block_ranges.h"
#include "fs/data/page_loans.h"
#include "fs/data/pending_copies.h"
#include "fs/data/recent_writes.h"
#include "fs/data/written_ranges.h"
#include "fs/files/log_stream.h"
#include "fs/lanes/pass.h"
#include "fs/quota/quota_writer.h"

struct attributes;
struct cluster_lock;
struct extent;
struct held_buffer;
struct inode;
struct inode_table;
struct receipts;
struct volume;

// The last batch of spare blocks (fs/files/spare_blocks.h).
struct spare_batch {
    uint64_t block_count;
    // If it was allocated early: its place in the map, and its transaction.
    uint64_t early_first, early_ticket;
};

// What the map's reserve must cover (fs/files/spare_blocks.h): changes of the map that a flush, or
// the next worker, may still have to make.
struct map_debt {
    uint64_t place_count, item_count;
};

struct open_inode {
    UT_hash_handle by_number;
    struct inode_table *table;
    struct volume *volume;
    uint64_t number;
    uint64_t generation;
    unsigned handles;                // open files
    unsigned users;                  // coroutines that come back to it after a wait
    bool is_unlinked;                // found at its last close: to be freed
    bool is_linkable;                // made without a name, and may still be given one
    bool is_protected;               // immutable or append-only, as of the last publish
    struct cluster_lock *open_lock;  // LOCK_OPEN, held SHARED
    struct cluster_lock *owner_lock; // LOCK_OWNER, held EXCLUSIVE while this node serves the disk
    bool keeps_claim;                // the claim in the inode is this node's, and in force
    const uint8_t *awaited_offer;    // fs/files/awaited_disks.h; NULL: none
    struct pass pass;
    struct page_loans pages;
    struct recent_writes recent_writes;
    struct quota_writer quota_writer;
    unsigned cached_handles, writing_handles; // open files of the kernel that are so
    unsigned direct_writers;                  // handles that can write, with O_DIRECT

    struct written_ranges written; // on the device, in the map still unwritten
    struct pending_copies copies;  // their ranges are in `written`, too
    uint64_t written_changes;      // how often something was added
    uint64_t size;                 // if has_size: newer, and larger, than the inode's
    bool has_size;
    uint64_t flushed_ns;      // boot clock: when the last flush of write-intent records ended
    int write_error;          // what was acknowledged got lost with this error: for the next fsync
    uint64_t ticket;          // newest transaction that changed the inode since it is open
    uint64_t shown_ticket;    // the newest whose change a look can show
    uint64_t mark_ticket;     // of the last holder's mark (fs/operations/holder_mark.h)
    struct held_buffer *held; // appends that are not on the device yet, or NULL
    uint64_t pending_record;  // the last write in the intent log that awaits a flush; 0: none
    bool holds_patiently;     // their last writer waits for a full thin pool
    bool has_unknown_changes; // from before: this node may have changed it and not synced

    // Of a file that is written (fs/files/receipts.h), or NULL. Lanes are not shown `written` then.
    struct receipts *receipts;
    bool lacks_receipts;    // for some of `written`
    bool has_hole_records;  // and no others (rule 153)
    bool has_had_checksums; // in its records or offers, since it is open
    uint64_t receipt_round; // how often they were cleared
    uint64_t owed_ticket;   // as `ticket`, but of those that receipts cannot repeat
    uint64_t recorded_size; // the newest size that has a record; 0: none
    uint64_t tail_size;     // at which the last, partial block got a record of its own; 0: none
    bool may_have_flag;     // the last close must look
    bool has_written;       // since this node got LOCK_INODE: the intent flag is its own
    uint64_t write_count;   // of the metadata thread, since this node got LOCK_INODE
    bool wrote_once;        // the last time that it had the lock and wrote
    struct spare_batch spare_batch;
    struct map_debt map_debt;
    struct log_stream log;
    unsigned filling_cost; // of copy_on_write_should_fill

    struct block_ranges block_ranges; // of writes under way in the core
    unsigned writes_in_flight;        // of these, the ones that hold no lock
    unsigned part_writers;            // writes of parts of blocks: lanes do not write

    uint64_t next_offset;   // where the last write ended
    uint64_t stream_offset; // where the writes began that have followed each other up to there
    uint64_t placed_first, placed_end; // holes that got spare blocks one after the other
    uint64_t ahead_blocks;             // how much the last first-write allocated ahead
    uint64_t ahead_first, ahead_end;   // blocks allocated ahead behind the size, by this node
    uint64_t rivals_until_ns; // boot clock: other nodes use the file until then, supposedly
    uint64_t unread_past_end; // no I/O thread reads the past blocks below this place
    bool has_aside;           // spare or past blocks (fs/files/copy_on_write.h), as far as known
    bool has_past;        // this node has made debts or past blocks that it is still to work off
    bool has_left_aside;  // it had some when another node took the lock
    bool writes_in_place; // the last write of the core was of written, whole sectors
    bool has_late_time;   // modified_ns is from before the right to the inode went
};

// The inode's object, new, with one handle. `open_lock` is held SHARED with a reference, both pass
// to it. The caller holds LOCK_INODE, and has made sure that there is none yet.
struct open_inode *open_inode_new(struct volume *volume, const struct inode *inode,
                                  struct cluster_lock *open_lock);
// The same while this node has LOCK_INODE in no mode, for an inode that is known to be alive.
struct open_inode *open_inode_new_unlocked(struct volume *volume, uint64_t number,
                                           uint64_t generation, struct cluster_lock *open_lock);
// A reference over a wait; the last one gone with no handle left, the object is freed.
void open_inode_get(struct open_inode *open);
void open_inode_put(struct open_inode *open);
// The blocks [first, end) were allocated for writes that may not come.
void open_inode_note_ahead(struct open_inode *open, uint64_t first, uint64_t end);
// Gives back what was allocated ahead behind the end. LOCK_INODE is held EXCLUSIVE. If that fails
// it stays with the file, as after a crash. Waits.
void open_inode_trim_ahead(struct open_inode *open);
// The exclusive right to LOCK_INODE is about to go. What was allocated ahead is given back, unless
// it is little and nodes use the file in turn (rule 161). Waits.
void open_inode_leave_ahead(struct open_inode *open);
// Takes the lock to give back what was allocated ahead, unless that takes long. Waits.
void open_inode_return_ahead(struct open_inode *open);
// The file is about to grow over a hole that ends at byte `hole_end`: gives back what was allocated
// ahead in it, unless that is little. As above; the inode is loaded, and `open` may be NULL.
void open_inode_trim_hole(struct open_inode *open, struct inode *inode, uint64_t hole_end);
// Ends a handle; at the last one everything in memory goes to the inode, what was allocated ahead
// is given back, and an unlinked file is handed to the reaper. 0, or the first error of a write
// that was acknowledged and got lost. Waits.
int open_inode_close(struct open_inode *open);
// Whether a close has nothing to do under LOCK_INODE but to see if the file was unlinked.
bool open_inode_is_untouched(const struct open_inode *open);
// Ends a handle of such a file, which another node has just shown to have a name. Does not wait.
void open_inode_close_untouched(struct open_inode *open);

// --- looking: LOCK_INODE is held ---------------------------------------------------------------

// `open` may be NULL: the inode's own.
uint64_t open_inode_size(const struct open_inode *open, const struct inode *inode);
// Whether the file is a disk that is run from elsewhere: nobody here changes its data (rule 12).
bool open_inode_is_shut_out(const struct open_inode *open, const struct inode *inode);
// Puts what is newer than the inode into its attributes.
void open_inode_overlay(const struct open_inode *open, struct attributes *attributes);

// --- passes ------------------------------------------------------------------------------------

// Lets lanes do what this node's right to the inode covers. LOCK_INODE is held. Of a map with very
// many extents they are shown those around [first_block, end_block), for which
// they have come to the core. Nothing happens if they may and know already. 0 or an error of
// reading the map. Waits.
int open_inode_publish(struct open_inode *open, struct inode *inode, uint64_t first_block,
                       uint64_t end_block);
// Whether to read and write in place with a right that leaves the same to other nodes: they have
// lately asked for this node's.
bool open_inode_has_rivals(const struct open_inode *open);
// No I/O of the file is under way after it but that of the caller, and no lane can begin any before
// the next publish (rule 3). LOCK_INODE is held EXCLUSIVE or on its way out. `open` may be NULL.
// Waits.
void open_inode_drain(struct open_inode *open);
// A drain of the blocks [first_block, end_block) alone, which lasts until the second call. Lanes
// and routes keep the rest of the map. No first write and no write of the core is under way either.
// LOCK_INODE is held EXCLUSIVE for all of the time. `open` may be NULL. The first waits.
void open_inode_close_range(struct open_inode *open, uint64_t first_block, uint64_t end_block);
void open_inode_open_range(struct open_inode *open);
// Waits for the transfers that lanes and routes have begun so far. Both keep their maps.
void open_inode_await_lanes(struct open_inode *open);
// Between the two no lane reads or writes, and the map stays as it is: for a write of a part of a
// block (rule 25). LOCK_INODE is held EXCLUSIVE for all of the time. The first waits.
void open_inode_begin_part_write(struct open_inode *open);
void open_inode_end_part_write(struct open_inode *open);
// No write of the core is under way when it returns. LOCK_INODE is held EXCLUSIVE. Waits.
void open_inode_end_writes(struct open_inode *open);

// --- what is only in memory --------------------------------------------------------------------

// `run`, unwritten in the map, now holds `data`; NULL: there is to be no receipt for it.
void open_inode_add_written(struct open_inode *open, const struct extent *run, const void *data);
// The same where the file ends at byte `end`. A partial last block gets a record of its own, so
// that the next append can change it.
void open_inode_add_appended(struct open_inode *open, const struct extent *run, const void *data,
                             uint64_t end);
// The same for a copy of shared blocks, whose spare blocks are reserved.
void open_inode_add_copy(struct open_inode *open, const struct pending_copy *copy,
                         const void *data);
// The file reaches `size` at least.
void open_inode_grow(struct open_inode *open, const struct inode *inode, uint64_t size);
// The same without a write-intent record.
void open_inode_grow_unrecorded(struct open_inode *open, uint64_t size);
// The inode has blocks aside that are to be given back.
void open_inode_note_aside(struct open_inode *open);
// A write or read of the core took place now.
void open_inode_note_write(struct open_inode *open);
void open_inode_note_read(struct open_inode *open);

// Whether a write at `modified_ns` (0: none) counts for an inode that was last changed at
// `changed`. One together with other nodes does not if a change of theirs, which may have set
// times, has followed it.
bool open_inode_time_counts(const struct open_inode *open, uint64_t modified_ns,
                            struct timespec changed);

// Whether such a write's time replaces the mtime. It does not go back for the clock of another
// node, but it does from a future date that was set explicitly, which lies behind the ctime.
bool open_inode_time_replaces(struct timespec written, struct timespec modified,
                              struct timespec changed);

// Whether a read's time is to be put into the inode: not by itself on a frozen volume (rule 24).
bool open_inode_has_access(const struct open_inode *open);
// Whether data or a size is in memory only, or a hole has a write-intent record.
bool open_inode_has_unmapped(const struct open_inode *open);
bool open_inode_is_dirty(const struct open_inode *open);
// Whether it should be flushed soon, for its length.
bool open_inode_is_long(const struct open_inode *open);
// The same for a file with write-intent records, before its writes reach many leaves (rule P9).
bool open_inode_is_scattered(const struct open_inode *open, const struct inode *inode);
// Everything into the inode. LOCK_INODE is held EXCLUSIVE or on its way out, the inode loaded. 0 or
// the error; what could not be brought there is still in memory. `open` may be NULL. Waits;
// where there are receipts, for the commit that ends them.
int open_inode_flush(struct open_inode *open, struct inode *inode);
// The same for a caller that does not change the map afterwards: I/O threads continue their first
// writes (fs/files/write_offers.h), which are left for the next flush.
int open_inode_flush_so_far(struct open_inode *open, struct inode *inode);
// The same, taking the lock. Waits.
int open_inode_flush_unlocked(struct open_inode *open);
// The same for a guest's flush (fs/files/log_stream.h).
int open_inode_flush_for_guest(struct open_inode *open);
// The end of a file is cut off in memory (the caller cuts it in the inode).
void open_inode_cut(struct open_inode *open, uint64_t size);
// Gives up what could not be flushed: `error` is answered to the next fsync.
void open_inode_discard(struct open_inode *open, int error);
// The writes that the intent log has as pending are in the journal now; with a NULL
// `inode`, they are given up.
void open_inode_end_pending_records(struct open_inode *open, const struct inode *inode);
// Acknowledged writes are about to be given up: logs that, and keeps `error` for the next fsync.
void open_inode_note_loss(struct open_inode *open, int error);
