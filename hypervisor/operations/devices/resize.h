// SPDX-License-Identifier: Apache-2.0
// Grows a disk to `size`, or by +SIZE. False with one sentence in `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

// `disk` is as for vm_disks_select_attached. The VM may be running.
bool resize_disk(struct vm *vm, const char *disk, const char *size, const struct remarks *remarks,
                 struct text *why);
// A file that no VM uses.
bool resize_file(const char *file, const char *size, struct text *why);
