// SPDX-License-Identifier: Apache-2.0
// The daemon's block device: O_DIRECT and libaio, its completions signalled on an eventfd that the
// core's event loop watches. Flush and discard block in the kernel, so each has a thread of its own
// (a discard may take seconds and must not hold up a flush, rule 31).
//
//   core thread: submit ──► io_submit ──────────────► completion ─┐
//                       └─► flusher / discarder thread ───────────┤ eventfd
//                reap   ◄─────────────────────────────────────────┘  complete() is called here
//
// With BLOCK_DEVICE_PROMPT a small read or write that finds nothing else in flight is done inside
// of submit: one system call instead of four. The core then blocks for as long as the LUN takes.
//
// io_submit blocks while the queue of a block device is full, or a file is locked, as in a stall.
// The core therefore submits with RWF_NOWAIT, and a thread submits what the kernel has refused.
//
// A transfer that stands on two LUNs of a volume, of which there is one place between each two, is
// done by a thread of its own, too.
//
// All of the worker's I/O to a LUN goes through the one open file description in
// block_device_aio_luns(): requests in flight pin it, so its OFD lock comes free only when they are
// done (rule 9). Do not open the device a second time, and do not dup the description into another
// process.
#pragma once

#include "base/block/block_device.h"
#include "base/block/block_device_open.h"
#include "base/block/lun_map.h"
#include "base/block/stripes.h"

// `flags`: BLOCK_DEVICE_*. As block_device_open_path, and -EAGAIN if the system's aio limit
// (fs.aio-max-nr) is used up. Starts its threads. Release with block_device_close, with nothing in
// flight (CHECKed).
int block_device_aio_open(const char *path, unsigned flags, struct block_device **device);
// Before the first request: its reads, writes and flushes are counted in the meters of
// block_device_aio_luns (base/block/io_meter.h).
void block_device_aio_count(struct block_device *device);

// Readable when something has completed: then call block_device_aio_reap.
int block_device_aio_event_fd(const struct block_device *device);
// Completes what is done, on the calling (core) thread; returns how many requests. Never blocks.
unsigned block_device_aio_reap(struct block_device *device);
// Requests submitted and not completed yet.
unsigned block_device_aio_in_flight(const struct block_device *device);

// For lanes and the heartbeat thread, with block_device_pread and block_device_pwrite, from any
// thread until the device is closed.
const struct lun_map *block_device_aio_luns(const struct block_device *device);

// One more LUN behind what it has, from the volume's byte `start` on (base/block/lun_map.h). 0, and
// `opened` is the device's; -EINVAL: its sectors are larger, and it stays the caller's.
int block_device_aio_add(struct block_device *device, const struct block_device_opened *opened,
                         uint64_t start, uint64_t skip);
// For indirect LUNs, which have nothing to open (base/block/block_device_luns.h).
struct block_device_luns *block_device_aio_parts(struct block_device *device);
// Before the first one is added: how the volume is striped over them.
void block_device_aio_stripe(struct block_device *device, struct stripes stripes);
// block_device_luns_exchange.
void block_device_aio_exchange(struct block_device *device, uint32_t number);
// Forgets the last one, which holds nothing of the volume. Returns its descriptor, the caller's
// from now on: a flush may be at it, so one that is submitted after this has to end before it is
// closed.
int block_device_aio_drop(struct block_device *device);
