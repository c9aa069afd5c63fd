// SPDX-License-Identifier: Apache-2.0
// Changes to a VM's settings, as an object with members of vm.json; null stands for the default.
// Disks and NICs are not settings. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/vm.h"

// Whether a running VM can take a new value of this member at once.
bool vm_change_is_live(const char *member);
// The changes that turn `before` into `after`, either the live ones or the others; the caller's.
struct json_object *vm_changes_between(const struct vm *before, const struct vm *after,
                                       bool are_live);
// Loads `changed` as `vm` with `changes`, which stay the caller's. See vm_derive.
bool vm_changes_apply(struct vm *changed, const struct vm *vm, struct json_object *changes,
                      struct text *why);
// Gives `vm` the values that `from` has for the live members.
void vm_changes_take_live(struct vm *vm, const struct vm *from);
// Tells whether changes were worked out for the description that the VM still has.
uint32_t vm_changes_basis(const struct vm *vm);
// The value of one of vm_file_members as its option takes it: a path or NULL, and for a drive a
// path, "empty" or "none". A file of the VM's directory has only its name, which a rename keeps.
const char *vm_file_setting(const struct vm *vm, const char *member);
