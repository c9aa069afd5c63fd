// SPDX-License-Identifier: Apache-2.0
// The first section of a state, "machine": which one it is, and what its keeper knew of it, as
// JSON.
#pragma once

#include "hypervisor/link/section.h"
#include "hypervisor/vm/vm.h"

struct manifest {
    char directory[PATH_MAX];
    char group[VM_GROUP_BYTES]; // of the run that it comes from: vm_runner
    uint64_t protocol;          // its writer's LINK_PROTOCOL; a saved state may have any, or 0
    uint64_t id;                // of this move or state, random; 0: version 1 has none
    bool is_linked;             // a clone's: all with this `id` share their memory
    uint32_t lost_slots;        // ... whose cards it has left with the original, a bit each
    struct machine_slots slots;
    uint64_t generations[MACHINE_DISKS_MAX]; // of its disks' claims
    uint64_t resident_bytes;                 // of its memory
    uint64_t lent_bytes, plugged_bytes;      // virtio-balloon, virtio-mem
    uint32_t ejecting_slots;         // whose devices the guest has yet to release, a bit each
    bool owes_thaw, is_kept_frozen;  // hypervisor/keeper/keeper_freeze.h
    struct json_object *description; // vm_describe; only of one that was got
    struct json_object *facts;       // of the engine, for its like; NULL: none
};

bool manifest_put(const struct manifest *manifest, const struct vm *vm, struct section_stream *to);
// Of the section that `from` got last.
bool manifest_take(struct manifest *manifest, struct section_stream *from);
void manifest_deinit(struct manifest *manifest); // of zeroes: nothing
// Whether `vm` is built as the machine was; else `why` names what is not.
bool manifest_fits(const struct manifest *manifest, const struct vm *vm, struct text *why);
