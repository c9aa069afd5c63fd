// SPDX-License-Identifier: Apache-2.0
// The queues of a virtio-blk device, served in this process from a block_storage. The open requests
// are recorded in the disk's cache_image.h, so a checkpoint needs no drain, and a standby takes
// them first.
//
// The lock of the machine's devices is held by whoever calls these functions.
#pragma once

#include "base/virtio/virtio_block.h"
#include "hypervisor/engine/native/devices/cache/cache_image.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

struct block_queue_request {
    unsigned queue;
    struct virtio_block_request block;
    struct block_request part; // that the storage has
    uint64_t done_bytes;
    struct virtio_chain chain;
};

// Zeroed but for the caller's members: stopped.
struct block_queues {
    // The caller's.
    struct virtio_pci *device;
    struct cache_image *image;
    struct block_storage storage;
    struct virtio_block_disk disk;
    int news;         // an epoll descriptor, which the guest's kicks make readable
    bool is_draining; // no new request is taken

    struct guest_memory memory;
    uint32_t started;                  // queues, a bit each
    uint32_t busy, finished, orphaned; // tags, a bit each
    uint32_t overdue;                  // the caller may set it; a tag leaves when it is free
    unsigned next_queue;
    struct block_queue {
        struct virtio_ring ring;
    } each[CACHE_QUEUES];
    struct block_queue_request requests[BLOCK_TAGS];
};

// False: the guest's queues make no sense.
bool block_queues_start(struct block_queues *queues, const struct guest_ram *ram);
// Does not wait. The next start repeats the open requests, unless the image has forgotten them.
void block_queues_stop(struct block_queues *queues);

// Submits what the guest asks for, while it can. No kick follows for what is left.
void block_queues_take(struct block_queues *queues);
bool block_queues_can_take(const struct block_queues *queues);
void block_queues_complete(struct block_queues *queues, unsigned tag, bool is_good);
// Shows the guest what is complete. Must follow both before the lock is released.
void block_queues_publish(struct block_queues *queues);
