// SPDX-License-Identifier: Apache-2.0
// A VM on a copy of a volume may name a disk by an absolute path or through a link, which still
// leads to the original volume (rule 79).
#pragma once

#include "hypervisor/vm/vm.h"

// False with a sentence in `why` if `path` is one of the VM's disks, the VM is on a copy, and the
// disk is on another volume that stems from the same mkfs.
bool vm_original_check_untouched(const struct vm *vm, const char *path, struct text *why);
// The same for a VM's directory, `real`, and each symbolic link in the path that has named it.
bool vm_original_check_links(const char *named, const char *real, struct text *why);

// Whether the directory `home` is on a copy, and `path` on such another volume.
enum vm_original { VM_ORIGINAL_NO, VM_ORIGINAL_YES, VM_ORIGINAL_UNKNOWN };
enum vm_original vm_original_find(const char *home, const char *path);
