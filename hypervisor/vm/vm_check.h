// SPDX-License-Identifier: Apache-2.0
// Whether a new or changed description makes sense. Loading does not ask this, so a VM with such a
// fault can still be shown, repaired and deleted. False with one sentence in `why`.
#pragma once

#include "hypervisor/vm/vm.h"

// It has something to boot, its boot files are regular files, its MAC addresses are valid, and
// vm_check_devices holds.
bool vm_check_description(const struct vm *vm, struct text *why);
// The settings agree with each other and with the rest of the machine.
bool vm_check_hardware(const struct machine_options *machine, struct text *why);
// vm_check_hardware holds, its disks are files or block devices, each named once, and its NICs have
// valid tap names.
bool vm_check_devices(const struct vm *vm, struct text *why);
// The path is not that of a file which lunvm keeps for itself, such as vm.json.
bool vm_check_disk_name(const struct vm *vm, const char *path, struct text *why);
bool vm_check_tap_name(const char *name, struct text *why);
bool vm_check_mac(const uint8_t mac[CARD_MAC_BYTES], struct text *why);

// The sizes that depend on each other; 0 where one is not set.
struct vm_memory_sizes {
    uint64_t bytes, max_bytes, reserved_bytes, limit_bytes;
};
struct vm_memory_sizes vm_memory_sizes_of(const struct machine_options *machine,
                                          const struct vm_memory *memory);
// The reservation fits into the memory and the limit, and the maximum is not below the memory. A
// conflict that `before` already had is accepted; it is zeroed for a new VM.
bool vm_check_memory(struct vm_memory_sizes now, struct vm_memory_sizes before, struct text *why);
