// SPDX-License-Identifier: Apache-2.0
// The VM that an operation is about. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/engine/engine.h"
#include "hypervisor/vm/job/vm_job.h"

// Loads it with its ID, and notes it for the command's event. `operand` is how the user has named
// it, or "". After true it needs vm_unload.
bool target_load(struct vm *vm, const char *directory, const char *operand, struct text *why);
// The same, after it has taken the job lock that the running subcommand needs, if any. `job` is a
// new VM_JOB. After true both need target_release.
bool target_take(struct vm *vm, struct vm_job *job, const char *directory, const char *operand,
                 struct text *why);
void target_release(struct vm *vm, struct vm_job *job);
// For a command that takes no job lock: lets an unfinished declaration end, and reloads the VM.
bool target_await_declaration(struct vm *vm, struct text *why);
// Takes the job lock of the VM that is in `directory` now, and ends its abandoned declaration.
bool target_lock(struct job_lock *lock, const char *directory, enum job_class class,
                 struct text *why);
// The same for the VM with that ID. `directory` follows it if the job before has moved it.
bool target_lock_by_id(struct job_lock *lock, const char *id, char directory[PATH_MAX],
                       enum job_class class, struct text *why);
// Whether its engine can do that with it.
bool target_require(const struct vm *vm, enum engine_ability ability, struct text *why);
