// SPDX-License-Identifier: Apache-2.0
// The inodes that this node has open, and what the coherence table asks for before the lock of one
// goes. The inodes themselves stand in cached blocks (fs/structures/inode.h); here is what an open
// file adds: its pass, first writes and times that are not in the map and the inode yet
// (fs/files/open_inode.h), and the freeing of unlinked files (fs/files/reaper.h).
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/locks/lock_service.h"

struct awaited_disks;
struct cluster_lock;
struct inode;
struct inode_table;
struct look_ahead_listing;
struct open_inode;
struct reaper;
struct volume;

struct inode_table *inode_table_new(struct volume *volume);
// Ends the work in the background: unlinked files that no node has open are freed, the rest stays
// on the orphan lists for whoever closes them. No file is open and none is being opened. After it,
// and before locks and journal go, the table is still good for quiesce and forget. Waits.
void inode_table_stop(struct inode_table *table);
void inode_table_free(struct inode_table *table);

// Lanes run on other threads: `wake` (any thread) has the core call inode_table_drained soon.
// Without it (all on one thread) that is called at once. To be set before the first lane runs.
void inode_table_set_waker(struct inode_table *table, void (*wake)(void *context), void *context);
// `lost` (NULL: nothing) is called before acknowledged writes to an open inode, and their
// write-intent records, are discarded because they cannot be flushed. It must not wait.
void inode_table_watch_losses(struct inode_table *table,
                              void (*lost)(void *context, uint64_t inode), void *context);
// Core: some pass was drained; wakes those who wait for it.
void inode_table_drained(struct inode_table *table);
// Whether no lane is in the middle of an I/O. Once the gate has ended it stays so: who counts
// itself afterwards finds the gate shut.
bool inode_table_is_drained(const struct inode_table *table);
// Whether a lane may have I/O in flight. Writes of the core do not count.
bool inode_table_has_lane_io(const struct inode_table *table);

// Waits until each lane has been out once; new ones go on.
void inode_table_drain(struct inode_table *table);

// --- the lock table's hooks (lock type LOCK_INODE) ---------------------------------------------

void inode_table_quiesce(struct volume *volume, struct cluster_lock *lock, enum lock_right keep);
void inode_table_stop_filling(struct volume *volume, struct cluster_lock *lock);
void inode_table_forget(struct volume *volume, struct cluster_lock *lock);

// --- for the operations ------------------------------------------------------------------------

// NULL if this node has not opened it.
struct open_inode *open_inode_find(struct volume *volume, uint64_t number);
// The inode was changed in the transaction with this ticket and this `is_unseen`.
void inode_table_note_change(const struct inode *inode, uint64_t ticket, bool is_unseen);
// A commit has sealed the inode's block. The intent log gets both stamps, and the inode's pending
// writes the new one, or the next worker would take the commit for another node's.
void inode_table_note_seal(struct volume *volume, uint64_t number, uint64_t old_stamp,
                           uint64_t new_stamp);
struct reaper *inode_table_reaper(struct volume *volume);
struct past_blocks *inode_table_past_blocks(struct volume *volume);
struct awaited_disks *inode_table_awaited_disks(struct volume *volume);
// The place for the directory's, which others share.
struct look_ahead_listing *inode_table_listing(struct volume *volume, uint64_t directory);
// Brings what is only in memory of all open inodes into the journal: for syncfs. 0 or the first
// error. Waits.
int inode_table_flush_all(struct inode_table *table);
// The volume is full: open files give their spare and past blocks back. True if one had any. Those
// whose lock is not at hand follow within seconds. The caller holds no lock. Waits.
bool inode_table_return_unused(struct inode_table *table);
// After an attempt that began at `attempt_ns` has lacked space or quota: all nodes give back what
// they have allocated ahead for those who lacked it (rule 161). True if another attempt may
// succeed. The caller holds no lock. Waits.
bool inode_table_return_ahead(struct inode_table *table, uint64_t attempt_ns);
// A glimpse_server's part for QUOTA_GLIMPSE_SHORTAGE, whose argument is `code`. Waits.
ssize_t inode_table_serve_shortage(struct volume *volume, uint64_t code);
// Before a freeze: calls in the pages that processes may be changing. Whether there were any: some
// may have been filled meanwhile, for the kernel waited for them. Waits.
bool inode_table_call_mapped_in(struct inode_table *table);
// Before a freeze: no lane writes any more, and what of open inodes is only in memory, or allocated
// ahead, is in the journal. The core changes nothing meanwhile. Waits.
void inode_table_settle(struct inode_table *table);

// Of the direct path (fs/lanes/pass_routes.h). The first does not wait. The second waits until the
// routes that exist now have no transfer in flight.
void inode_table_recall_routes(struct inode_table *table);
void inode_table_drain_routes(struct inode_table *table);
