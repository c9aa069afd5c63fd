// SPDX-License-Identifier: Apache-2.0
// What a checkpoint has of one disk: the changes that may not be durable yet, in the guest's order,
// and the virtio requests that are open. Its pages are sent like those of the guest's memory, so
// this layout is a part of version 2 of the standby's wire.
//
//   │ head │ an inflight region for each queue │ a ring of entries │ a ring of their data │
//
// Entries are numbered from 0 on. The lock of the machine's devices is held by whoever calls this.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/endian.h"
#include "hypervisor/engine/channel/block_request.h"

struct virtio_inflight;

enum {
    CACHE_PAGE_BYTES = 4096,
    CACHE_QUEUES = 16,
    CACHE_QUEUE_PAGES = 2,
    CACHE_ENTRIES = 4096,
    CACHE_ENTRY_BYTES = 32,
    CACHE_ENTRIES_PAGE = 1 + CACHE_QUEUES * CACHE_QUEUE_PAGES,
    CACHE_DATA_PAGE = CACHE_ENTRIES_PAGE + CACHE_ENTRIES * CACHE_ENTRY_BYTES / CACHE_PAGE_BYTES,
    CACHE_DATA_PAGES = 8192,
    CACHE_IMAGE_PAGES = CACHE_DATA_PAGE + CACHE_DATA_PAGES,
    CACHE_IMAGE_BYTES = CACHE_IMAGE_PAGES * CACHE_PAGE_BYTES,
};

struct cache_head_wire {
    le64_t first, end;     // 0   of the entries
    le32_t is_in_use;      // 16
    le32_t has_lost_write; // 20
};
_Static_assert(sizeof(struct cache_head_wire) == 24, "the head of a cache");

struct cache_entry_wire {
    le64_t offset;    // 0
    le64_t stamp;     // 8   of the primary's output gate
    le32_t bytes;     // 16
    le32_t operation; // 20  enum block_operation
    le32_t data_page; // 24  in the ring; without data, where that would begin
    le32_t may_unmap; // 28
};
_Static_assert(sizeof(struct cache_entry_wire) == CACHE_ENTRY_BYTES, "an entry of a cache");

struct cache_entry {
    struct block_request request;
    uint64_t stamp;
    const uint8_t *data; // of a write
};

// Zeroed: it is closed, which counts as empty. The first change opens it.
struct cache_image {
    uint8_t *bytes;
    uint64_t *changed;   // a bit for each page, since the last checkpoint
    uint64_t first, end; // of the entries
    bool has_lost_write; // one has failed, and no flush has told the guest so
    bool is_replicated;  // the machine's: the standby gets it
};

// On a standby: opens the image at that place of `file`, if the primary has used it. False with
// errno.
bool cache_image_adopt(struct cache_image *image, int file, off_t offset);
void cache_image_close(struct cache_image *image);

// False: there is no room.
bool cache_image_append(struct cache_image *image, const struct cache_entry *entry);
struct cache_entry cache_image_get(const struct cache_image *image, uint64_t number);
// Forgets the entries before that one.
void cache_image_drop(struct cache_image *image, uint64_t first);
bool cache_image_is_half_full(const struct cache_image *image);
void cache_image_set_lost(struct cache_image *image, bool has_lost_write);

// The region of that queue, which counts as changed.
struct virtio_inflight *cache_image_edit_queue(struct cache_image *image, unsigned queue);
bool cache_image_has_open_requests(const struct cache_image *image);
void cache_image_clear_queues(struct cache_image *image);

// Moves `*page` on to the next changed one, and returns that. NULL: there is none.
const uint8_t *cache_image_take_changed(struct cache_image *image, uint64_t *page);
