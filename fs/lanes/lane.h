// SPDX-License-Identifier: Apache-2.0
// A lane is a data thread: it serves a read or write of an allocated range from the request to the
// answer with no help of the core (I5). This file knows passes, extents and the LUN; where requests
// come from is its callers' business (lane_fuse.c).
//
//     pass_enter ── no ──────────────► the core does it
//        │ counted
//     gate_is_open, read after the count (rule 10c) ── no ──► the core waits or refuses
//        │
//     pass_translate ── hole, unwritten, behind the size ───► the core does it
//        │
//     pread / pwrite, O_DIRECT ──► answer ──► pass_leave
//
// These calls block. Deep queues of small requests use lane_async.h (rule P2).
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/block/write_log.h"
#include "fs/lanes/lane_wait.h"

struct gate;
struct lun_map;
struct lun_meter;
struct pass;

enum {
    LANE_TRANSFER_BYTES_MAX = 1 << 20, // of one request
    LANE_ALIGNMENT = 4096,
};

// What lanes know of the volume. Set before the first lane starts, constant while one runs.
struct lane_volume {
    struct gate *gate;
    const struct lun_map *luns; // the worker's one description of each LUN, O_DIRECT
    struct write_log *writes;   // NULL: nobody will ask what was written
    uint32_t sector_bytes;      // of the LUN: 512 or 4096
    bool core_retries;          // a transient error is left to the core, which retries (rule 49)
    // Called on a lane's thread when the LUN refused an I/O: `error` is negative. May not block.
    void (*failed)(void *context, int error);
    void *context;
};

// Written by the lane's thread alone, read by anybody.
struct lane_counters {
    _Atomic uint64_t reads, writes;             // served here
    _Atomic uint64_t read_bytes, written_bytes; // ... their bytes
    _Atomic uint64_t forwarded;                 // data requests handed to the core
    _Atomic uint64_t errors;                    // the LUN refused
};

struct lane {
    const struct lane_volume *volume;
    uint8_t *bounce; // aligned, a transfer and two sectors long
    struct lane_counters counters;
    struct lane_wait wait;   // kept by the caller of lane_read and lane_write
    struct lun_meter *meter; // NULL: its transfers are not counted
    uint64_t metered_ns;     // when the last one that was counted ended
};

// 0 or -ENOMEM. `lane` is zeroed memory; it belongs to the calling thread, its counters to all.
int lane_init(struct lane *lane, const struct lane_volume *volume);
void lane_deinit(struct lane *lane);

// Both: true when served, with *result = bytes or -errno; false when it is the core's, with nothing
// read, and nothing written that the core will not write again. At most LANE_TRANSFER_BYTES_MAX.
//
// A read may begin and end anywhere, and is of kind PASS_READ or PASS_FILL; *data points into the
// lane's buffer, until its next call. `is_access`: its time is noted.
bool lane_read(struct lane *lane, struct pass *pass, unsigned kind, bool is_access, uint64_t offset,
               size_t length, const uint8_t **data, ssize_t *result);
// As lane_read of kind PASS_READ. A short read is served from the volume's read cache, or kept
// there.
bool lane_read_cached(struct lane *lane, struct pass *pass, bool is_access, uint64_t offset,
                      size_t length, const uint8_t **data, ssize_t *result);
// A write of part of a sector is the core's (rule 25). `data` need not be aligned.
bool lane_write(struct lane *lane, struct pass *pass, uint64_t offset, const void *data,
                size_t length, ssize_t *result);

// Counts a blocking transfer of the request in `lane->wait` that has just ended with `error`.
void lane_meter_transfer(struct lane *lane, int descriptor, bool is_write, size_t length,
                         int error);

// --- for lanes whose I/O is asynchronous (fs/export/queue/export_queue.c)
// ------------------------------------

// On true the caller is counted in the pass, until pass_leave, and the lease was good after that.
bool lane_enter(const struct lane_volume *volume, struct pass *pass, unsigned kind);
// Whether the core must repeat a transfer that has ended with `error` (0 or negative): it failed in
// a way that may pass, or it is a read that ended without a lease (rule 47). So must one that the
// LUN has refused for a fence: the core ends the mount first, and the caller gets no error (rule
// 36).
bool lane_must_repeat(const struct lane_volume *volume, bool is_write, int error);
// The file was read or written just now. Before the pass is left: whoever drains it then finds the
// time.
void lane_note_read(struct pass *pass);
void lane_note_write(struct pass *pass);
// A write to the volume's byte `offset` has ended, however it did. Before the pass is left.
static inline void lane_note_written(struct write_log *writes, uint64_t offset, uint64_t length)
{
    if (writes != NULL)
        write_log_note(writes, offset, length);
}
