// SPDX-License-Identifier: Apache-2.0
// Whether a new or changed description makes sense. Loading does not ask this, so a VM with such a
// fault can still be shown, repaired and deleted. False with one sentence in `why`.
#pragma once

#include "hypervisor/vm/vm.h"

// It has something to boot, its boot files are regular files, and vm_check_devices holds.
bool vm_check_description(const struct vm *vm, struct text *why);
// Its disks are files or block devices, each named once, and its NICs have valid tap names.
bool vm_check_devices(const struct vm *vm, struct text *why);
// The path is not that of a file which lunvm keeps for itself, such as vm.json.
bool vm_check_disk_name(const struct vm *vm, const char *path, struct text *why);
bool vm_check_tap_name(const char *name, struct text *why);
