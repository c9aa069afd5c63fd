// SPDX-License-Identifier: Apache-2.0
// The LUN as the core may touch it: a block device in front of the real one that keeps requests
// back while the gate is shut and refuses them once the mount has ended. So cache, journal and
// operations need not know of leases: no valid lease, no I/O. It also retries what the LUN has
// failed, and holds back the result of a read until the lease is valid (rules 47 and 49).
#pragma once

#include "base/block/block_device.h"
#include "base/runtime/environment.h"
#include "fs/volume/gate.h"

struct io_retry;
struct write_log;

enum gated_use {
    GATED_ORDINARY, // waits while the node is suspended
    GATED_RECOVERY, // journal replay, which a resume waits for: needs the lease alone
};

// `inner` and `gate` outlive it. Never NULL. Closing it leaves `inner` open; nothing may wait then.
struct block_device *gated_device_new(struct block_device *inner, struct gate *gate,
                                      struct environment *environment, enum gated_use use);
// The gate may have moved: submits what waits if it is open, refuses it with -EIO if it has ended.
// Core thread; to be called after each resume, end, and lease that came back into time.
void gated_device_gate_moved(struct block_device *device);
// The storage answered one of the requests with a reservation conflict (EBADE): somebody has fenced
// this node there. `shut_out` is called on the core's thread, before the request completes.
void gated_device_on_conflict(struct block_device *device, void (*shut_out)(void *context),
                              void *context);
// From now on failed requests are retried as `retry` decides, which outlives the device.
void gated_device_retry(struct block_device *device, struct io_retry *retry);
// Whether a request of any device that shares its io_retry waits for a full thin pool.
bool gated_device_waits_for_space(const struct block_device *device);
// What is written through it is noted there, once it has ended. `writes` outlives it.
void gated_device_note_writes(struct block_device *device, struct write_log *writes);
// Requests handed to the inner device and not completed yet.
unsigned gated_device_in_flight(const struct block_device *device);
// Flushes handed to the inner device so far, without retries. 0 for a device of another kind.
uint64_t gated_device_flush_count(const struct block_device *device);
