// SPDX-License-Identifier: Apache-2.0
// What the changes of a VM share. A stopped VM is locked and its vm.json is rewritten; a running
// one is changed by its supervisor, on whichever host that is. What returns false has put one
// sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/job/vm_job.h"

// Locks and reloads the VM, unless it runs.
bool change_begin(struct vm *vm, struct text *why);
// After change_begin: the change is up to the supervisor.
static inline bool change_is_live(const struct vm *vm)
{
    return vm->lock < 0;
}
// Releases the VM's lock, if it has been taken, at the end of the block.
#define CHANGE_SCOPE(of_vm) __attribute__((cleanup(change_end))) struct vm *const scope = (of_vm)
void change_end(struct vm *const *vm);
// Has the supervisor carry out a command. Takes `arguments`. Both they and `result` may be NULL.
bool change_ask(const struct vm *vm, const char *command, struct json_object *arguments,
                struct json_object **result, struct text *why);
// The same, and the VM's name begins the sentence.
bool change_tell(const struct vm *vm, const char *command, struct json_object *arguments,
                 struct text *why);
// vm_record_update, by the holder of the VM's lock. A change of the disks begins with it, and so is
// refused while a host or the VM's supervisor is of release 0.4.0.
bool change_update_disks(const struct vm *vm, struct text *why);
bool change_is_running(const struct vm *vm);
// A write of vm.json can fail and yet take effect. So what was prepared for it may be undone only
// if this finds the description `before` (vm_describe) still stored.
bool change_is_uncommitted(const struct vm *vm, struct json_object *before);
// Undoes a job's new file: removes it, unless any VM has come to use or to own it, or the job's VM
// runs. `is_untouched` is asked under the VM's lock, and gives 1, 0 or -errno.
bool change_discard_file(const struct vm_job *job, const char *name,
                         int (*is_untouched)(const struct vm_job *job, const char *path),
                         struct text *why);
// The path of a file that vm.json would call `name` in that directory.
void change_name_path(const char *directory, const char *name, struct text *path);
// Makes the failure in `why` one of usage, whatever its code was. Returns false.
bool change_refuse(struct text *why);
// After a change of the description: warns if the saved state no longer fits.
void change_warn_of_saved_state(const struct vm *vm, const struct remarks *remarks);

// `changed` is `vm` with other values of the live settings (vm_changes.h) and other pending
// changes. If a restart would need more memory, HA's admission control must agree.
bool change_running(const struct vm *vm, const struct vm *changed, const struct remarks *remarks,
                    struct text *why);
