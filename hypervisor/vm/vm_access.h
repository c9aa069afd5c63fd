// SPDX-License-Identifier: Apache-2.0
// Which files root uses because a VM's description names them.
//
// A description that only root can change is trusted. Otherwise a user may have written it, and a
// path is accepted only if it is
//
//   - a regular file below the VM's directory, reached without a symbolic link,
//   - a regular file of that user on the same volume, or
//   - granted: the administrator has named it in a lunvm command.
//
// A VM on a copy of a volume never gets a disk of the original (vm_original.h).
//
// A bridge, with its VLAN, must be granted too: it may lead to any network of the host. So must a
// pass-through device.
//
// A grant is an extended attribute of the directory in the `trusted` namespace, which only root can
// set. What returns false or VM_ACCESS_DENIED has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/vm.h"

enum vm_access {
    VM_ACCESS_DENIED,
    VM_ACCESS_USERS,  // the user's choice, or a missing file below the directory
    VM_ACCESS_GRANTED // the administrator's choice
};

enum vm_access vm_access_check(const struct vm *vm, const char *path, struct text *why);
bool vm_access_check_bridge(const struct vm *vm, const struct card_options *card, struct text *why);
// Its disks, CD image, kernel, initrd, firmware, bridges and pass-through devices.
bool vm_access_check_all(const struct vm *vm, struct text *why);

// Before vm_save writes a description with a path that the administrator has named.
bool vm_access_grant(const struct vm *vm, const char *path, struct text *why);
bool vm_access_grant_bridge(const struct vm *vm, const struct card_options *card, struct text *why);
bool vm_access_grant_devices(const struct vm *vm, struct text *why);
// The same for all paths, bridges and devices of `vm` that `before` does not have; NULL: for all.
bool vm_access_grant_new(const struct vm *vm, const struct vm *before, struct text *why);
// For vm_save, with the directory that it has written to: revokes the grants that the description
// no longer uses. Those of a trusted one are recorded, so that the VM can be given to a user later.
void vm_access_update(const struct vm *vm, int directory);
