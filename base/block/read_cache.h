// SPDX-License-Identifier: Apache-2.0
// Blocks of a device that were read, in memory of a fixed size. Any thread may use it.
//
// A block is found only under the tag with which it was read, so a reader drops all of its blocks
// by taking a new tag. Each write to the device is reported when it has ended. A read that such a
// write has overlapped is not kept:
//
//   reader   expect ── read from the device ── fill: refused
//   writer        write to the device ── forget
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct read_cache;

// Takes at most about `bytes`, and only as it fills. NULL if that holds no block, or memory is out.
struct read_cache *read_cache_new(size_t bytes);
// NULL is ignored.
void read_cache_free(struct read_cache *cache);

// `tag` is not 0. True: `buffer` has the BLOCK_BYTES of the block.
bool read_cache_find(struct read_cache *cache, uint64_t tag, uint64_t block, void *buffer);
// Before the blocks are read from the device. Returns the ticket for read_cache_fill.
uint64_t read_cache_expect(struct read_cache *cache, uint64_t block, size_t block_count);
void read_cache_fill(struct read_cache *cache, uint64_t ticket, uint64_t tag, uint64_t block,
                     size_t block_count, const void *buffer);
// A write to these bytes of the device has ended, however it did.
void read_cache_forget(struct read_cache *cache, uint64_t offset, uint64_t length);
