// SPDX-License-Identifier: Apache-2.0
// A declaration as one job (rule 123). Its steps are other operations, and a disk that has grown
// cannot shrink, so an interrupted one is completed: it is compared with the VM again, once. What
// returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/job/vm_job.h"

// Before the first step. Takes `declaration`, which the completer will get.
bool declared_begin(struct vm_job *job, const char *id, struct json_object *declaration,
                    struct text *why);
// `code` is that of the step that has failed, or CODE_NONE. After a failure of the storage the job
// stays to be completed, and the result is true.
bool declared_end(struct vm_job *job, int code);

// The command line knows the options, so its program sets the function that gives a VM what was
// declared. That runs in a child. A program without it leaves such a job to the others.
typedef bool declared_completer(const struct vm *vm, struct json_object *declaration);
void declared_set_completer(declared_completer *complete);
bool declared_settle(struct vm_job *job, struct text *why);
// Whether the VM has a declaration that runs or was abandoned.
bool declared_is_unfinished(const char *directory, const char *id);
// For the holder of the VM's job lock: completes its abandoned declaration. A program that cannot
// drops it if it `changes` the VM, since a later completion would undo that change.
void declared_catch_up(const char *directory, const char *id, bool changes);
