// SPDX-License-Identifier: Apache-2.0
// The seam to the LUN. Behind it: O_DIRECT + libaio for the daemon (block_device_aio.c), plain
// pread/pwrite for tools (block_device_file.c), the simulated disk (tests/sim). In front of it
// stands the contract, asserted here, so that what is behind can stay naive.
//
//   submit(request) ... complete(request)          a request belongs to the device in between
//
// Offsets and lengths are bytes, multiples of 512 and of the device's sector; buffers are aligned
// to 4096. "Durable" means: on the medium, the LUN's volatile cache flushed. The one durability
// barrier is BLOCK_FLUSH: what completed before it was submitted is durable when it completes. A
// write with forced unit access (FUA) makes only itself durable.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/runtime/coroutine.h"

enum { BLOCK_BYTES = 4096, BUFFER_ALIGNMENT = 4096 };

enum block_operation {
    BLOCK_READ,
    BLOCK_WRITE,
    BLOCK_FLUSH,
    BLOCK_DISCARD, // what stood there is of no use any more, and undefined from now on
    BLOCK_ZERO,    // a write of zeroes, for a device that makes them itself
};

struct block_device;

// Owned by the caller, alive until `complete` is called.
struct block_request {
    enum block_operation operation;
    uint64_t offset;   // bytes on the device
    size_t length;     // bytes
    void *buffer;      // READ, WRITE only
    bool is_impatient; // a write that would rather fail than wait long for a full thin pool
    bool is_fua;       // a write that is durable when it completes; only if the device takes_fua
    // Called on the core's thread, perhaps before submit returns. Result: 0 or -errno, never short.
    void (*complete)(struct block_request *request, int result);
    void *context;        // the caller's
    void *implementation; // the device's
};

struct block_device_operations {
    void (*submit)(struct block_device *device, struct block_request *request);
    void (*close)(struct block_device *device);
    uint64_t (*measure)(struct block_device *device); // its bytes now; NULL: they never change
};

struct block_device {
    const struct block_device_operations *operations;
    uint64_t size_bytes;
    uint32_t sector_bytes;   // logical sector: 512 or 4096
    bool has_volatile_cache; // else a completed write is durable and flush costs nothing
    bool takes_fua;          // is_fua on a few writes costs less than a flush after them
    bool is_read_only;
    bool takes_discards; // and gains something by them: a thin LUN, or one of flash
    bool makes_zeros;    // takes BLOCK_ZERO
    char name[256];      // for messages
};

// Asserts the contract, then hands the request on. Flush completes at once without a cache.
void block_device_submit(struct block_device *device, struct block_request *request);
void block_device_close(struct block_device *device);
// Takes note of a LUN that has become larger since it was opened. One that has become smaller keeps
// its size here: what lies behind its end answers with errors. Does not wait for the LUN.
void block_device_measure(struct block_device *device);

// The same from a coroutine, which waits: 0 or -errno. With a device that completes at once they
// may be called outside of a coroutine too (tools).
int block_device_read(struct block_device *device, struct scheduler *scheduler, uint64_t offset,
                      void *buffer, size_t length);
int block_device_write(struct block_device *device, struct scheduler *scheduler, uint64_t offset,
                       const void *buffer, size_t length);
int block_device_flush(struct block_device *device, struct scheduler *scheduler);
// What stood there is of no use any more, and undefined from now on.
int block_device_unmap(struct block_device *device, struct scheduler *scheduler, uint64_t offset,
                       size_t length);

// A zeroed buffer aligned for I/O, never NULL; release it with free().
void *block_buffer_new(size_t bytes);
// The same without zeroes, for a caller that fills all of it.
void *block_buffer_new_unfilled(size_t bytes);
