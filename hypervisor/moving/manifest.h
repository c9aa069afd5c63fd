// SPDX-License-Identifier: Apache-2.0
// The first section of a state, "machine": which one it is, and what its keeper knew of it, as
// JSON.
#pragma once

#include "hypervisor/machine/section.h"
#include "hypervisor/vm/vm.h"

struct manifest {
    char directory[PATH_MAX];
    char group[VM_GROUP_BYTES]; // of the run that it comes from: vm_runner
    struct machine_slots slots;
    uint64_t generations[MACHINE_DISKS_MAX]; // of its disks' claims
    uint64_t resident_bytes;                 // of its memory
    uint64_t lent_bytes, plugged_bytes;      // virtio-balloon, virtio-mem
    struct json_object *description;         // vm_describe; only of one that was got
};

bool manifest_put(const struct manifest *manifest, const struct vm *vm, struct section_stream *to);
bool manifest_get(struct manifest *manifest, struct section_stream *from);
void manifest_deinit(struct manifest *manifest); // of zeroes: nothing
// Whether `vm` is built as the machine was; else `why` names what is not.
bool manifest_fits(const struct manifest *manifest, const struct vm *vm, struct text *why);
