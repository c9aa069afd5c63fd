// SPDX-License-Identifier: Apache-2.0
// Write-intent records of changes to names and attributes, and of the first writes to new files
// (rule 155). Each stays until its transaction is durable, in memory that outlives the worker:
//
//   change ─► transaction ─► record ─► answer ··· commit ─► the record ends
//
// fs/changes says what the next worker does with them. A worker may be killed between any two
// stores, so a record is filled first and published by one. Only the metadata thread uses the log.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/structures/attributes.h"
#include "journal/journal.h"

enum {
    INTENT_LOG_VERSION = 2, // of the layout and the meaning of all in this file
    INTENT_LOG_BYTES_MIN = 2 << 20,
    INTENT_LOG_BYTES_MAX = 32 << 20,
    INTENT_LOG_SEALED_MAX = 1 << 16,
    CHANGE_INODES_MAX = 4, // of a rename over a file in another directory
};

// The ticket of a write that is in no transaction yet.
#define CHANGE_PENDING UINT64_MAX

enum change_kind {
    CHANGE_FILLER, // fills the log up to its end
    CHANGE_CREATE,
    CHANGE_MAKE_DIRECTORY,
    CHANGE_SYMLINK,
    CHANGE_LINK,
    CHANGE_UNLINK,
    CHANGE_REMOVE_DIRECTORY,
    CHANGE_RENAME,
    CHANGE_SET_ATTRIBUTES,
    CHANGE_SET_XATTR,
    CHANGE_REMOVE_XATTR,
    CHANGE_WRITE,
};

// The arguments of the function of fs/operations/operation.h that has the kind's name.
struct change_arguments {
    enum change_kind kind;
    uint64_t inode, parent, new_parent; // 0 where it has none
    unsigned flags;                     // of a rename or an attribute, or the fields to set
    struct credentials who;
    struct attributes wanted; // also the mode and the device of a new inode
    uint64_t offset;
};

struct change_request {
    struct change_arguments of;
    const char *name, *second_name; // NULL where it has none; the second is also a link's target
    const void *data;
    size_t data_bytes;
};

struct changed_inode {
    uint64_t number, generation;
    uint64_t stamp; // format_block_stamp, before the change's transaction was committed
};

struct sealed_inode {
    uint64_t number, old_stamp, new_stamp;
};

// What a change has done.
struct change_trace {
    uint64_t ticket; // of its last transaction; 0: it has changed nothing
    unsigned count;  // above CHANGE_INODES_MAX if some are missing
    struct changed_inode inodes[CHANGE_INODES_MAX];
    struct changed_inode created; // number 0: none
    uint64_t largest_size;        // that one of the inodes had before
    struct {
        uint32_t mode, uid, gid;
        struct timespec modified;
    } before; // of the first inode
};

struct change_record {
    uint32_t bytes;                    // of all of it
    uint32_t name_bytes, second_bytes; // with their terminators
    uint32_t data_bytes;
    _Atomic uint64_t ticket;
    uint64_t earlier; // of a pending write: as intent_log_add returns for the one before; or 0
    _Atomic bool keeps_mtime; // of a write: the mtime was set after it, and perhaps committed
    struct change_trace trace;
    struct change_arguments of;
    char text[]; // the names and the data
};

// In the host's byte order. Position N is `bytes[N % capacity]`. All zero: it is empty.
struct intent_log {
    uint32_t version, capacity;
    _Atomic uint32_t is_being_repeated;
    _Atomic uint32_t has_lost_lock; // an exclusive one, under which a change may have been made
    _Atomic uint64_t tail, head;
    struct journal_progress progress; // of the journal whose tickets the records have
    // The inodes of the last commit, as far as they are sealed and fit.
    _Atomic uint64_t sealed_ticket, sealed_count;
    struct sealed_inode sealed[INTENT_LOG_SEALED_MAX];
    _Alignas(64) char bytes[INTENT_LOG_BYTES_MAX];
};

// Empties it. It then uses about `capacity` bytes, within the limits above.
void intent_log_reset(struct intent_log *log, uint64_t capacity);

// Adds a record with the trace's ticket. `earlier` links the pending writes of one file. Returns a
// handle of the record, or 0 if there is no space for it.
uint64_t intent_log_add(struct intent_log *log, const struct change_request *change,
                        const struct change_trace *trace, uint64_t earlier);
// Whether all records before `position`, an earlier `head`, are durable.
bool intent_log_is_durable(struct intent_log *log, uint64_t position);
// The pending write `last` and those before it get this ticket and this stamp of their inode.
// With ticket 0 they are given up.
void intent_log_set_pending(struct intent_log *log, uint64_t last, uint64_t ticket, uint64_t stamp);
// For the commit that is about to start.
void intent_log_note_seal(struct intent_log *log, struct sealed_inode inode);

// The file's mtime has been set after these pending writes.
void intent_log_keep_mtime(struct intent_log *log, uint64_t last);

// The record at or after `*position`, which begins as `log->tail`, and moves behind it. NULL at the
// end, and at a record that is invalid.
const struct change_record *intent_log_next(const struct intent_log *log, uint64_t *position);
// Points into the record.
struct change_request change_of_record(const struct change_record *record);
