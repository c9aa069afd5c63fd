// SPDX-License-Identifier: Apache-2.0
// A disk of a guest whose memory no other process may map (rule 22). Who serves the disk gets a
// region of its own with a shadow of each queue, and the machine's thread copies:
//
//   guest's queue ── take, copy what is read ──► shadow, same head ──► lunfsd
//                 ◄── copy the answer, give ───        used        ◄──
//
// Requests keep their order, so that what lunfsd has not taken when it is stopped counts as never
// taken from the guest.
//
// The lock of the machine's devices is held by whoever calls these functions.
#pragma once

#include "base/virtio/virtio_ring.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

enum {
    BOUNCE_WINDOW_PAGES = 4096, // under way at a time; a request that is larger goes alone
    BOUNCE_PAGES_MAX = 1 << 18, // one that is larger still stops the device
};

struct bounce {
    struct guest_ram region;                        // what the other process sees,
    struct virtio_queue shadows[VIRTIO_QUEUES_MAX]; // and in it
    struct virtio_pci *device;
    struct guest_memory memory; // the guest's: vhost_ring_view_memory, again when its log changes
    int news;
    struct bounce_queue *queues[VIRTIO_QUEUES_MAX]; // NULL: not in use
    struct bounce_request *waiting;                 // for room, before all others; or NULL
    unsigned turn;                                  // the queue that comes next
    uint8_t is_used[BOUNCE_WINDOW_PAGES];
};

// For a device that starts, behind the requests that were answered. The epoll descriptor `news` is
// readable when there is work. NULL: the guest's queues make no sense, or the host has no room.
struct bounce *bounce_new(struct virtio_pci *device, const struct guest_ram *ram, int news);
void bounce_free(struct bounce *bounce); // NULL: nothing

// What the shadows' driver has, when the guest's has `features`.
uint64_t bounce_features(uint64_t features);
// Hands the guest what is answered.
void bounce_collect(struct bounce *bounce);
// The same, and passes on what it asks for.
void bounce_work(struct bounce *bounce);
