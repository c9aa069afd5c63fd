// SPDX-License-Identifier: Apache-2.0
// Where a VM's guest is (rule 111). Its lock says so, except while its host's lunfsd is away, and
// for a moment afterwards. Then the last run is not recorded as ended, and its supervisor is alive.
#pragma once

#include <stdbool.h>

struct text;
struct vm;
struct vm_runner;

// As vm_find_runner. Returns true if the guest is there without its lock. A command that starts a
// VM or replaces its disks takes the lock instead, and lets the ownership of the disks decide.
bool vm_presence_find(const struct vm *vm, struct vm_runner *runner);
// The same for a command that waits without the lock. `runner` is the previous answer, or zero.
// After a rename or a move, `vm` gets its new directory and name, but the paths of its disks stay.
bool vm_presence_follow(struct vm *vm, struct vm_runner *runner);
// For a caller that has the lock, and changes the description of a stopped VM. Fails while the
// guest is still there, because it would continue without the change.
bool vm_presence_check_gone(const struct vm *vm, struct text *why);
// vm_take, and that check.
bool vm_presence_take_stopped(struct vm *vm, struct text *why);
