// SPDX-License-Identifier: Apache-2.0
// The step by which a VM gets another directory, for the holder of its lock: a command, or the
// supervisor while the VM runs. `vm` names the new directory afterwards. What returns false has put
// one sentence into `why`, and the VM is where it was.
#pragma once

#include <stdbool.h>

struct text;
struct vm;
struct vm_runner;
struct vm_transfer;

// On its volume. `target` is absolute, and does not exist.
bool relocation_rename(struct vm *vm, const char *target, struct text *why);
// To the stage of `transfer`, which has all of the VM's files; no disk is served. `runner` is the
// supervisor, or NULL. `vm` has the lock of the new directory afterwards.
bool relocation_commit(struct vm *vm, const struct vm_transfer *transfer,
                       const struct vm_runner *runner, struct text *why);
