// SPDX-License-Identifier: Apache-2.0
// Changes that wait for the VM's next boot. The other members of vm.json describe the hardware that
// runs, so a migration, a saved state and a snapshot fit it. `pending` has the changes to them
// (vm_changes.h), and the actions below. Being in that file, it changes atomically with the rest,
// also on a full volume, and goes with every copy of the VM.
//
// A new kernel, initrd or firmware lies beside the one in use, under the other one of two names.
#pragma once

#include "hypervisor/vm/vm.h"

// The actions. Each is `true`, but for the last.
#define PENDING_RESET_UEFI   "reset_uefi"
#define PENDING_RESET_TPM    "reset_tpm"
#define PENDING_CERTIFICATES "update_certificates"
#define PENDING_UEFI_CODE    "uefi_code"  // take it from VM_PENDING_UEFI_CODE
#define PENDING_CLOUD_INIT   "cloud_init" // an object: storage/cloud_init/cloud_init.h

#define VM_PENDING_UEFI_CODE "uefi-code.pending"
#define VM_PENDING_USER_DATA "cloud-init.user-data.pending"

// Whether the next boot has another description: also after memory was added.
bool vm_pending_is_due(const struct vm *vm);
// The caller's: either the pending actions, or the other changes.
struct json_object *vm_pending_select(const struct vm *vm, bool are_actions);
// Loads `next` as the VM will be then; it has only the actions pending. False with one sentence in
// `why`.
bool vm_pending_next(struct vm *next, const struct vm *vm, struct text *why);
// Gives `vm` the live settings of `next`, and makes the rest of their difference pending, with the
// actions of `next`. If `may_add_memory`, more memory up to the VM's maximum is added instead.
bool vm_pending_aim_at(struct vm *vm, const struct vm *next, bool may_add_memory, struct text *why);

// A change is named as its option of `lunvm set`.
void vm_pending_add_name(struct text *text, const char *member);
// The same with its value: "memory 4.00 GiB".
void vm_pending_add_change(struct text *text, const char *member, struct json_object *value);
// An array of the names; the caller's.
struct json_object *vm_pending_list(const struct vm *vm);
// `name` may be in any letter case, with dashes or underscores, or a member. False: it is not
// pending.
bool vm_pending_withdraw(struct vm *vm, const char *name);

// The name for the new "kernel", "initrd" or "firmware".
const char *vm_pending_name_file(const struct vm *vm, const char *member);
// Removes those of these files that the VM neither uses nor will use.
void vm_pending_remove_files(const struct vm *vm);
// A command replaces these files before its change is stored. Hard links keep the former ones
// meanwhile, in case it is refused.
enum pending_copies { PENDING_COPIES_KEEP, PENDING_COPIES_RESTORE, PENDING_COPIES_DROP };
void vm_pending_handle_copies(const struct vm *vm, enum pending_copies step);
