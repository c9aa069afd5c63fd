// SPDX-License-Identifier: Apache-2.0
// Fast-path transfers that no thread waits for (rule P2). Any thread submits them with Linux AIO,
// and the engine's own thread ends them:
//
//   lane_async_begin ─► the caller fills it in ─► lane_async_submit ─► LUN ─► finish, on the engine
//          │                        └─────────────────┴─ refused ─► lane_async_cancel
//          └─ NULL: the caller uses lane_read or lane_write
//
// A transfer is counted in its pass from the beginning until the kernel has completed it (rule 65).
// It is one piece of one LUN, in whole sectors.
#pragma once

#include <libaio.h>

#include "fs/lanes/lane.h"

enum {
    LANE_ASYNC_DEPTH = 256,
    // Blocking threads fill a link with larger transfers, and copy less.
    LANE_ASYNC_BYTES_MAX = 256 << 10,
};

struct lane_async;

struct lane_range {
    struct pass *pass;
    bool is_write;
    bool is_access; // the time of a read is noted
    uint64_t offset;
    size_t length;
};

struct lane_transfer {
    struct lane_range range;
    uint32_t number;       // below LANE_ASYNC_DEPTH; for the caller's own records
    uint8_t *data;         // the caller fills it for a write
    struct lane_wait wait; // the caller begins it, and the engine ends it
    // The engine's:
    struct iocb iocb;
    atomic_bool is_submitted;
    uint64_t volume_offset;
    struct lane_transfer *next_free;
};

// Both are called on the engine's thread.
struct lane_async_owner {
    // The transfer has left its pass, and is reused after the call. `is_served` and `result` are
    // those of lane_read and lane_write.
    void (*finish)(void *context, const struct lane_transfer *transfer, bool is_served,
                   ssize_t result);
    // Transfers are in flight, and none has ended for 10 ms. A submission may be blocked.
    void (*stalled)(void *context);
    void *context;
};

// Starts the thread: 0 and *out, or -errno. -EAGAIN: fs.aio-max-nr is used up.
int lane_async_new(const struct lane_volume *volume, struct lane_async_owner owner,
                   struct lane_async **out);
// When no thread begins transfers any more: waits until all are finished, and ends the thread.
void lane_async_stop(struct lane_async *engine);
// After lane_async_stop.
void lane_async_free(struct lane_async *engine);

// NULL: the range does not qualify, the pass or the lease does not allow it, or the engine is full.
struct lane_transfer *lane_async_begin(struct lane_async *engine, const struct lane_range *range);
// True: the transfer is the engine's, and may be finished already.
bool lane_async_submit(struct lane_async *engine, struct lane_transfer *transfer);
// Gives back a transfer that was not submitted.
void lane_async_cancel(struct lane_async *engine, struct lane_transfer *transfer);

// Any thread.
const struct lane_counters *lane_async_counters(const struct lane_async *engine);
// For lane_wait_read; `number` is below LANE_ASYNC_DEPTH.
struct lane_wait *lane_async_wait(struct lane_async *engine, uint32_t number);
