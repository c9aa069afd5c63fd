// SPDX-License-Identifier: Apache-2.0
// Changes to the cloud-init settings of a VM, and to its seed (seed.h).
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/storage/cloud_init/user_text.h"
#include "hypervisor/vm/vm.h"

struct cloud_init_wish {
    struct json_object *changes; // to the settings; null removes one. NULL: nothing is asked
    struct user_text data;
    bool changes_data, is_off;
};

// Adds a setting, named as its option. A file is read at once, before any lock is taken.
bool cloud_init_take(struct cloud_init_wish *wish, const char *name, const char *value,
                     struct text *why);
void cloud_init_release(struct cloud_init_wish *wish);
#define CLOUD_INIT_WISH(name)                                                                      \
    __attribute__((cleanup(cloud_init_release))) struct cloud_init_wish name = {.changes = NULL}

// These write the seed and put it among the VM's disks; the caller saves the description.
// For a new VM, whose files are in `partial` and which will be the directory `target`:
bool cloud_init_create(const struct cloud_init_wish *wish, struct vm *vm, const char *partial,
                       const char *target, struct text *why);
// For a clone that is loaded from its partial directory, and has its new MAC addresses:
bool cloud_init_clone(const struct cloud_init_wish *wish, struct vm *clone, const char *target,
                      const struct remarks *remarks, struct text *why);
// For a VM that has been taken. Call cloud_init_finish once the description is saved.
bool cloud_init_change(const struct cloud_init_wish *wish, struct vm *vm,
                       const struct remarks *remarks, struct text *why);
void cloud_init_finish(const struct cloud_init_wish *wish, const struct vm *vm);

// For a VM that keeps its seed until its next boot: checks the wish, and adds it to what is pending
// (hypervisor/vm/files/vm_pending.h), as {"changes": {...}, "user_data": whether there is any} or
// {"off": true}.
bool cloud_init_postpone(const struct cloud_init_wish *wish, struct vm *vm, struct text *why);
// The wish that is pending; to be released also after a failure.
bool cloud_init_recall(struct cloud_init_wish *wish, const struct vm *vm, struct text *why);
// The settings of the VM's next boot if `wish` were made too, with the data as "user-data". They
// are the caller's, and NULL without a seed.
bool cloud_init_foresee(const struct cloud_init_wish *wish, const struct vm *vm,
                        struct json_object **settings, struct text *why);

// After a disk was added to a stopped VM: moves it in front of the seed if that was the last disk.
void cloud_init_keep_last(struct vm *vm);
