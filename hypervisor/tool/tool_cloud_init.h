// SPDX-License-Identifier: Apache-2.0
// The cloud-init options of create, set and clone (hypervisor/storage/cloud_init/seed.h).
// What returns false has put one sentence into `why`.
#pragma once

#include "base/cli/cli.h"
#include "hypervisor/storage/cloud_init/user_text.h"
#include "hypervisor/vm/vm.h"

extern const struct cli_option tool_cloud_init_options[];

// What a command line asks for. Its files are read at once, before any lock is taken.
struct tool_cloud_init {
    struct json_object *changes; // to the settings; null removes one. NULL: no option is given
    struct user_text data;
    bool changes_data, is_off;
};

bool tool_cloud_init_parse(struct tool_cloud_init *wish, const struct cli_call *call,
                           struct text *why);
void tool_cloud_init_release(struct tool_cloud_init *wish);

// These write the seed and put it among the VM's disks; the caller saves the description.
// For a new VM, whose files are in `partial` and which will be the directory `target`:
bool tool_cloud_init_create(const struct tool_cloud_init *wish, struct vm *vm, const char *partial,
                            const char *target, struct text *why);
// For a clone that is loaded from its partial directory, and has its new MAC addresses:
bool tool_cloud_init_clone(const struct tool_cloud_init *wish, struct vm *clone, const char *target,
                           struct text *why);
// For a VM that has been taken. Call tool_cloud_init_finish once the description is saved.
bool tool_cloud_init_change(const struct tool_cloud_init *wish, struct vm *vm, struct text *why);
void tool_cloud_init_finish(const struct tool_cloud_init *wish, const struct vm *vm);

// For a VM that keeps its seed until its next boot: checks the wish, and adds it to what is pending
// (hypervisor/vm/files/vm_pending.h), as {"changes": {...}, "user_data": whether there is any} or
// {"off": true}.
bool tool_cloud_init_postpone(const struct tool_cloud_init *wish, struct vm *vm, struct text *why);
// The wish that is pending; to be released also after a failure.
bool tool_cloud_init_recall(struct tool_cloud_init *wish, const struct vm *vm, struct text *why);
// The settings of the VM's next boot if `wish` were made too, with the data as "user-data". They
// are the caller's, and NULL without a seed.
bool tool_cloud_init_foresee(const struct tool_cloud_init *wish, const struct vm *vm,
                             struct json_object **settings, struct text *why);

// After a disk was added to a stopped VM: moves it in front of the seed if that was the last disk.
void tool_cloud_init_keep_last(struct vm *vm);
// The lines of `lunvm show`.
void tool_cloud_init_print(const struct vm *vm);
