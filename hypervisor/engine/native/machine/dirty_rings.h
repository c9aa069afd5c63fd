// SPDX-License-Identifier: Apache-2.0
// KVM's dirty rings (Linux's Documentation/virt/kvm/api.rst, KVM_CAP_DIRTY_LOG_RING): each vCPU
// lists the pages that it writes. Reading them costs nothing for clean memory, unlike KVM's
// bitmaps. A VM has one or the other from before its first vCPU on.
//
// The lock of the machine's devices is held by whoever calls these functions.
#pragma once

#include "hypervisor/engine/native/devices/guest_ram.h"

enum { DIRTY_RING_ENTRIES = 16384 };

// Zeroed: the VM has bitmaps.
struct dirty_rings {
    bool are_in_use;
    bool
        have_lost_pages; // which KVM lists again only after the log has ended; the caller clears it
    unsigned count;
    struct dirty_ring {
        struct kvm_dirty_gfn *entries;
        uint32_t collected, returned; // counts of entries
        bool is_adrift;               // after an overflow: KVM continues at an unknown entry
    } each[MACHINE_VCPUS_MAX];
};

// `machine` is what KVM_CREATE_VM gave. If KVM refuses, the VM has bitmaps.
void dirty_rings_enable(struct dirty_rings *rings, int machine);
// For each vCPU, if they are in use. False with errno.
bool dirty_rings_add(struct dirty_rings *rings, int vcpu);
void dirty_rings_deinit(struct dirty_rings *rings);

// Marks the new entries' pages in the log of `ram`, if it has one. The vCPUs may run, and some
// entries may be left for later.
void dirty_rings_peek(struct dirty_rings *rings, const struct guest_ram *ram);
// The same for all entries of the vCPUs [first, end), which must not run. KVM gets them back, and
// lists their pages again at the next write. Only then may these be copied. False with errno.
bool dirty_rings_empty(struct dirty_rings *rings, const struct guest_ram *ram, int machine,
                       unsigned first, unsigned end);
