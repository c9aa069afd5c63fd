// SPDX-License-Identifier: Apache-2.0
// The event history on the LUN, and this node's copy of it in memory. It takes no lock and does not
// use the journal or the allocator, so it also works on a full volume and during a recovery.
//
//   writer   appends to its slot's block ... full: copies it to the archive ─► starts it again
//   reader   reads the slots' blocks ─► one was started again: reads the archive
//
// In this order a reader misses no record, but may see one twice. One coroutine at a time calls
// the functions that wait; the others may be called meanwhile.
#pragma once

#include <stdint.h>

#include "fs/format/event_block.h"

struct block_device;
struct environment;
struct event_store;

struct event_store_config {
    struct environment *environment;
    struct block_device *device;     // admits I/O only under a valid lease
    const struct geometry *geometry; // may gain slots
    uint64_t *change_count;          // is increased to number each change of a block
};

// Does no I/O. Never NULL.
struct event_store *event_store_new(const struct event_store_config *config);
void event_store_free(struct event_store *store);

// Brings the copy up to date. 0 or -errno. Waits.
int event_store_refresh(struct event_store *store);
// Stores the first of the records and as many more as fit into the same block, and returns their
// number, or -errno. The slot is this node's, and the copy is up to date. After an error they may
// be stored or not, which a refresh shows. Waits.
int event_store_append(struct event_store *store, uint32_t slot, uint64_t member_slots,
                       const struct event_record *records, uint32_t count);

// The highest order that has been in the copy.
uint64_t event_store_order_max(const struct event_store *store);
// The block with the lowest change number above `after`: returns that number, or 0 if none has.
// The cursor is valid until the caller waits.
uint64_t event_store_next_change(const struct event_store *store, uint64_t after,
                                 struct event_cursor *cursor);
