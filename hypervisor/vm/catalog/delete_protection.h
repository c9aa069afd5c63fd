// SPDX-License-Identifier: Apache-2.0
// A label (vm_labels.h) that keeps a VM and the disks that it owns from being deleted. Both checks
// return false with one sentence in `why`, also if they cannot tell.
#pragma once

#include <stdbool.h>

struct text;
struct vm;

// `vm` need only have been found (vm_find).
bool delete_protection_check_vm(const struct vm *vm, struct text *why);
// Before a file that no VM uses (vm_uses.h) is deleted or overwritten: it may be an unused disk.
bool delete_protection_check_file(const char *path, struct text *why);
