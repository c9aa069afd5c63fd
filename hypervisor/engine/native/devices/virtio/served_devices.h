// SPDX-License-Identifier: Apache-2.0
// The virtio devices that the machine's own thread serves: what it waits for, and what it does
// then. An idle guest wakes nobody.
#pragma once

#include "hypervisor/engine/native/devices/virtio/virtio_balloon.h"
#include "hypervisor/engine/native/devices/virtio/virtio_console.h"
#include "hypervisor/engine/native/devices/virtio/virtio_mem.h"
#include "hypervisor/engine/native/devices/virtio/virtio_rng.h"

enum { SERVED_DEVICES_MAX = 8 };

struct served_devices {
    int news; // to be polled: a device has something to do
    struct virtio_served *all[SERVED_DEVICES_MAX];
    unsigned count;
    struct virtio_rng rng;
    struct virtio_balloon balloon;
    struct virtio_console console; // if there are ports
    struct virtio_mem memory;      // if there is a region for it
};

// False with one sentence in `why`: what there is so far waits for served_devices_deinit.
bool served_devices_init(struct served_devices *devices, const struct virtio_place *place,
                         const struct virtio_balloon_wires *wires, bool has_spare_memory,
                         const struct virtio_console_options *ports, struct text *why);
void served_devices_deinit(struct served_devices *devices); // one of zeros has nothing
// Memory besides what the guest started with, in bytes; nothing happens if there can be none.
void served_devices_grow(struct served_devices *devices, uint64_t bytes);
// Under the lock of the machine's devices.
void served_devices_work(struct served_devices *devices);
