// SPDX-License-Identifier: Apache-2.0
// A VM on a copy of a volume may name a disk by an absolute path or through a link, which still
// leads to the original volume (rule 79).
#pragma once

#include "hypervisor/vm/vm.h"

// False with a sentence in `why` if `path` is one of the VM's disks, the VM is on a copy, and the
// disk is on another volume that stems from the same mkfs.
bool vm_original_check_untouched(const struct vm *vm, const char *path, struct text *why);
