// SPDX-License-Identifier: Apache-2.0
// Memory that a front end shares with us by descriptors: its guest's, the log of pages that we
// write to, the inflight region. Not locked into memory as the rest of the daemon is: that is the
// guest's business.
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/virtio/guest_memory.h"
#include "base/virtio/vhost_user.h"

struct vhost_mapping {
    void *base; // NULL: nothing is mapped
    size_t length;
    uint8_t *bytes; // what was asked for, within
    // For the next worker (vhost_handover.h): a copy of the descriptor, and the part that is
    // shared.
    int descriptor;
    uint64_t offset, shared_bytes;
};

struct vhost_mappings {
    struct guest_memory guest;
    struct vhost_mapping mappings[GUEST_REGIONS_MAX]; // in the order of guest.regions
};

// Maps `length` bytes at `offset` of what `descriptor` stands for, which stays the caller's. NULL,
// or why not: a constant sentence.
const char *vhost_mapping_make(struct vhost_mapping *mapping, int descriptor, uint64_t offset,
                               uint64_t length);
void vhost_mapping_end(struct vhost_mapping *mapping);

// No queue is served while the table changes.

const char *vhost_mappings_add(struct vhost_mappings *memory,
                               const struct vhost_user_region *region, int descriptor);
const char *vhost_mappings_remove(struct vhost_mappings *memory,
                                  const struct vhost_user_region *region);
void vhost_mappings_clear(struct vhost_mappings *memory);
