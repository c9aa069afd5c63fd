// SPDX-License-Identifier: Apache-2.0
// What a FUSE mount must remember when its worker ends (rule 53): the kernel's INIT, the requests
// that were read and not answered, the open files and their locks. It is a sparse memfd that the
// supervisor (fs/daemon/supervisor.h) keeps; only the parts in use take memory.
//
//   /dev/fuse ─read─► a lane's buffer ─┬─ answered by the lane
//                                      └─ copied to a slot ─► core ─► answered ─► slot freed
//
// The kernel copies each request straight into this memory, so there is no moment at which a
// request exists only in the worker. Whether one still waits for its answer is asked of the kernel.
//
// A worker may be killed between any two stores. Each record is therefore filled first and
// published by one atomic store. `lunfs restart` passes this memory to another build: change
// FUSE_STATE_VERSION with any change of its layout or meaning.
#pragma once

#include <linux/fuse.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/data/intent_log.h"
#include "fs/files/held_appends.h"
#include "fs/files/live_inode.h"
#include "fs/files/receipts.h"
#include "fs/operations/resume.h"
#include "fs/restart/restart_hold.h"
#include "fs/volume/lost_writes.h"

enum {
    FUSE_STATE_VERSION = 2,
    FUSE_STATE_REQUEST_BYTES = (1 << 20) + 4096, // the largest WRITE with its headers
    FUSE_STATE_READ_BYTES =                      // of these, how many read(2) may fill
    (1 << 20) + sizeof(struct fuse_in_header) + sizeof(struct fuse_write_in),
    FUSE_STATE_LANES = 65,
    FUSE_STATE_SLOTS = 32768,
    FUSE_STATE_FILES = 1 << 20,
    FUSE_STATE_LOCKS = 1 << 20,
    FUSE_STATE_RECEIPT_TABLES = 4096,
    FUSE_STATE_HELD_BUFFERS = 64,
    // So many workers may end while they serve one request or reopen one file. Then it fails, in
    // case it is what makes them crash.
    FUSE_STATE_ATTEMPTS_MAX = 5,
};

enum fuse_slot_state {
    FUSE_SLOT_FREE,
    FUSE_SLOT_FILLING,
    FUSE_SLOT_WAITING,  // the kernel waits for the answer
    FUSE_SLOT_ANSWERED, // by the supervisor; the next worker still has to carry it out
};

struct fuse_slot {
    _Atomic uint32_t state; // enum fuse_slot_state
    uint32_t bytes;
    uint32_t attempts;
    uint32_t reserved;
    uint64_t unique;    // the kernel's number of the request
    uint64_t opened_id; // of the file record that this request made; 0: none
    uint64_t since_ms;  // the supervisor's: when it first saw the request
    struct request_progress progress;
};

enum fuse_file_state { FUSE_FILE_FREE, FUSE_FILE_OPEN, FUSE_FILE_LOST };

struct fuse_file_record {
    _Atomic uint32_t state; // enum fuse_file_state
    uint32_t attempts;
    uint64_t id;            // the kernel's file handle; modulo FUSE_STATE_FILES it is the index
    uint64_t node;          // the kernel's name of the inode
    uint32_t receipt_table; // index + 1; 0: none
    uint32_t has_unrecorded_locks; // the table of locks was full
    uint64_t left_ctime_ns;        // the file's, if the last worker left cleanly; else 0
    struct resume_record resume;
};

struct fuse_lock_record {
    _Atomic uint32_t is_used;
    int32_t pid;
    uint64_t inode, owner, file_id, start, end;
    uint32_t space; // enum range_lock_space
    uint32_t is_exclusive;
};

struct fuse_state {
    uint32_t version;
    uint32_t connection; // its number below /sys/fs/fuse/connections
    _Atomic uint32_t init_bytes;
    // What a remount has changed, if has_remounted: the fields of struct mount_options.
    uint32_t has_remounted, atime, reserved;
    uint64_t mount_flags;
    uint64_t init[32]; // the kernel's request
    uint64_t file_serial;
    uint64_t drained_incarnation; // the last one whose I/O a guard has seen drain; 0: none
    char join_failure[256]; // why the last attempt to join failed, written by its guard; or ""
    // No entry at or behind these indexes has been used.
    _Atomic uint32_t lane_count, slot_count, file_count, lock_count;
    // The last answers about the root directory, which umount(8) asks for.
    struct fuse_attr root;
    struct fuse_kstatfs space;
    struct view_history views;
    struct fuse_slot slots[FUSE_STATE_SLOTS];
    struct fuse_file_record files[FUSE_STATE_FILES];
    struct fuse_lock_record locks[FUSE_STATE_LOCKS];
    struct receipts receipt_tables[FUSE_STATE_RECEIPT_TABLES];
    _Alignas(4096) uint8_t lane_buffers[FUSE_STATE_LANES][FUSE_STATE_REQUEST_BYTES];
    uint8_t slot_buffers[FUSE_STATE_SLOTS][FUSE_STATE_REQUEST_BYTES];
    // They count only for a table that announces them, and its version guards them.
    struct held_buffer held_buffers[FUSE_STATE_HELD_BUFFERS];
    struct intent_log changes; // it has a version of its own
    // Less than `file_serial` if a worker that does not know `changes` has served since.
    _Atomic uint64_t changes_serial;
    struct restart_ticket restart;
    struct lost_writes losses;
};

static inline uint64_t fuse_state_next_serial(struct fuse_state *state)
{
    state->changes_serial = state->file_serial + 1;
    return ++state->file_serial;
}

// A process's view of it.
struct fuse_state_map {
    struct fuse_state *state;
    int descriptor; // closed on exec
};

// 0 or -errno.
int fuse_state_create(struct fuse_state_map *map);
// Takes the descriptor over. 0; -EPROTO: it has another version; -errno.
int fuse_state_open(struct fuse_state_map *map, int descriptor);
void fuse_state_close(struct fuse_state_map *map);

// A count of the state, kept within the size of its table.
static inline uint32_t fuse_state_count(const _Atomic uint32_t *count, uint32_t most)
{
    uint32_t value = atomic_load(count);
    return value < most ? value : most;
}
// Raises such a count so that it covers `index`. Any thread.
void fuse_state_cover(_Atomic uint32_t *count, uint32_t index);

// The record of the kernel's file handle; NULL if there is none.
struct fuse_file_record *fuse_state_file(struct fuse_state *state, uint64_t id);

// --- requests; any thread ------------------------------------------------------------------------

// Where a lane reads its requests: at the end of its buffer, so that the data of a WRITE begins on
// a page and goes to the LUN without a copy. Other builds may use another place. That needs no new
// version: the supervisor moves every request to a slot before it executes another build, and
// fuse_state_open forgets the buffers.
static inline struct fuse_in_header *fuse_state_lane_request(struct fuse_state *state,
                                                             uint32_t lane)
{
    return (void *)(state->lane_buffers[lane] + FUSE_STATE_REQUEST_BYTES - FUSE_STATE_READ_BYTES);
}
// Before a lane's first read: makes its buffer empty and resident, and known to the supervisor.
void fuse_state_prepare_lane(struct fuse_state *state, uint32_t lane);

// Copies a request into a free slot. NULL: all are in use.
struct fuse_slot *fuse_slot_store(struct fuse_state *state, const void *request, size_t bytes);
void fuse_slot_free(const struct fuse_state_map *map, struct fuse_slot *slot);
static inline struct fuse_in_header *fuse_slot_request(struct fuse_state *state,
                                                       const struct fuse_slot *slot)
{
    return (struct fuse_in_header *)(void *)state->slot_buffers[slot - state->slots];
}

// Whether the kernel has handed this request out on `channel` and waits for its answer.
bool fuse_channel_is_waiting(int channel, uint64_t unique);
// If a signal has interrupted the request, the kernel sends its INTERRUPT again: true then.
bool fuse_channel_repeat_interrupt(int channel, uint64_t unique);
// `error` is 0 or a positive errno.
void fuse_channel_answer(int channel, uint64_t unique, int error, const void *body, size_t bytes);
