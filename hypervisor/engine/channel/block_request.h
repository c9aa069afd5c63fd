// SPDX-License-Identifier: Apache-2.0
// What an emulated disk controller asks of the storage behind one of its drives. Each tag has one
// request at a time and a buffer of its own, so the storage never touches guest memory.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { BLOCK_TAGS = 32, BLOCK_BUFFER_BYTES = 512 << 10, BLOCK_SERIAL_BYTES = 20 };

// The tags behind a drive's own are for a cache between the two.
enum { BLOCK_STORAGE_TAGS = 2 * BLOCK_TAGS };

// A standby gets these numbers.
enum block_operation {
    BLOCK_READ,
    BLOCK_WRITE,
    BLOCK_FLUSH,
    BLOCK_DISCARD,
    BLOCK_GET_SERIAL, // BLOCK_SERIAL_BYTES into the buffer, padded with zeros
    BLOCK_ZERO,
};

struct block_request {
    enum block_operation operation;
    uint64_t offset; // a multiple of 512, as is `bytes`
    uint32_t bytes;  // to read or write at most BLOCK_BUFFER_BYTES
    bool may_unmap;  // zeroes need not take space
};

struct block_storage {
    uint8_t *buffers; // BLOCK_BUFFER_BYTES for each tag
    // Never waits, and never completes the request before it returns.
    void (*submit)(void *context, unsigned tag, const struct block_request *request);
    void *context;
};

static inline uint8_t *block_buffer(const struct block_storage *storage, unsigned tag)
{
    return storage->buffers + (uint64_t)tag * BLOCK_BUFFER_BYTES;
}
