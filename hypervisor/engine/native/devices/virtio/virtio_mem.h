// SPDX-License-Identifier: Apache-2.0
// Memory that a running guest gets, and gives back, in blocks (virtio 1.2, 5.15): it asks for each
// block, as long as it has less than it shall have.
//
//   0 ─ memory from the start ─►      4 GiB ...      region ─ block ─ block ─ ... ─►
#pragma once

#include <linux/virtio_mem.h>

#include "hypervisor/engine/native/devices/virtio/virtio_balloon.h"
#include "hypervisor/engine/native/devices/virtio/virtio_served.h"

enum { VIRTIO_MEM_BLOCK_BYTES = 2 << 20 };

struct virtio_mem {
    struct virtio_served served;
    struct virtio_balloon_wires wires;
    const struct guest_ram_region *region;
    struct virtio_mem_config config; // as the guest sees it
    uint8_t *plugged;                // a bit for each block
};

// `region` of the guest's memory is the device's own.
bool virtio_mem_init(struct virtio_mem *memory, const struct virtio_place *place,
                     const struct guest_ram_region *region,
                     const struct virtio_balloon_wires *wires);
void virtio_mem_deinit(struct virtio_mem *memory);
// How much of the region the guest shall have, in whole blocks; it takes its time.
void virtio_mem_want(struct virtio_mem *memory, uint64_t bytes);
void virtio_mem_state(struct virtio_mem *memory, struct device_state *state);
