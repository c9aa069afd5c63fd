// SPDX-License-Identifier: Apache-2.0
// Open files that continue under the next incarnation of this node (rules 54 and 55).
//
// Each open file has a record in memory that outlives the worker. The next worker reopens the file
// only if
//   - it is the same file (the inode's generation);
//   - every change acknowledged through it survived: it was committed, or write-intent records
//     (fs/files/receipts.h) bring it back;
//   - no other node wrote or locked it in between (holder_mark.h), and all its locks were retaken.
//     Other writers do not count if the members have kept its locks (rule 158).
// Otherwise the descriptor is lost and returns EIO until it is closed.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include "fs/operations/holder_mark.h"

struct intent_log;
struct changed_inode;
struct receipts;

struct resume_record {
    uint64_t inode, generation;
    struct holder_mark seen; // at the open, the first change or the last lock
    int32_t flags;           // of open(2)
    // A change was acknowledged that exists only in the worker's memory.
    _Atomic uint32_t has_volatile_changes;
};

static inline uint64_t resume_time_ns(struct timespec time)
{
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

// --- while the file is open ----------------------------------------------------------------------

// Whether everything acknowledged for the file so far is committed. Does not wait.
bool operation_is_committed(struct volume *volume, struct open_file *file);
// Whether acknowledged writes were discarded, and no fsync has reported that yet.
bool operation_has_lost_writes(const struct open_file *file);
// Whether a table of write-intent records is attached to the file, through any descriptor.
bool operation_has_receipts(const struct open_file *file);
// Whether the kernel's cached pages of the file are covered by a lock of this incarnation.
bool operation_has_lent_pages(struct volume *volume, struct open_file *file);

// From now on first writes to the file leave write-intent records in `receipts`, which is empty, so
// that operation_settle_file rarely needs a commit. 0; -EEXIST if the file has such a table
// already; an error of the volume. Waits.
int operation_attach_receipts(struct volume *volume, struct open_file *file,
                              struct receipts *receipts);
// Commits what the records stand for, unless the volume has failed, and stops using the table.
// Waits.
void operation_detach_receipts(struct volume *volume, struct open_file *file);

// From now on change_run (fs/changes/change.h), and files that `records_writes`, leave records in
// `log`, which is emptied and outlives the volume.
void operation_begin_intent_log(struct volume *volume, struct intent_log *log);

// --- in the next incarnation ---------------------------------------------------------------------

// 0; -ESTALE if there is no such inode; an error of the volume. Waits.
int operation_identify(struct volume *volume, uint64_t number, struct changed_inode *out);

// One descriptor.
struct resume_file {
    struct resume_record *record;
    struct receipts *receipts; // that were attached through it, or NULL
    bool has_locks, has_exclusive_lock;
    // Results. `receipts` is attached if the file continues.
    struct open_file *file;      // NULL: lost
    const char *why_lost;        // a constant; the caller may set it beforehand
    bool may_have_missed_writes; // of another node, although it has locks
    bool awaits_locks; // it may be used only once the caller has retaken the inode's locks
};

// All descriptors of one inode.
struct resume_inode {
    struct resume_file *files;
    size_t count;
    const struct view_history *history; // as the previous incarnation left it
    bool can_await_locks;
    // Takes all recorded locks of the inode again, without waiting for their holders. Waits.
    bool (*retake_locks)(void *context);
    void *context;
};

// Only retakes the locks. False if another node has one, or has been a writer in between. Waits.
bool operation_regain_locks(struct volume *volume, const struct resume_inode *inode);
// Decides about each file. The caller releases the locks of those that are lost. If the volume has
// failed when this returns, the results mean nothing, and the next incarnation decides again.
// Waits.
void operation_resume(struct volume *volume, const struct resume_inode *inode);

// Before the kernel writes back a page of an earlier incarnation. If the file's ctime is still
// `ctime_ns`, its cached pages are current, and this incarnation's lock covers them from now on:
// 0. -ESTALE if the file has changed or another node is taking it; an error of the volume. Waits.
int operation_adopt_pages(struct volume *volume, struct open_file *file, uint64_t node,
                          uint64_t ctime_ns);
