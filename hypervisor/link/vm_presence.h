// SPDX-License-Identifier: Apache-2.0
// Where a VM's guest is (rule 111). Its lock says so, except while its host's lunfsd is away, and
// for a moment afterwards. Then the last run is not recorded as ended, and its supervisor is alive.
#pragma once

#include <stdbool.h>

struct vm;
struct vm_runner;

// As vm_find_runner. Returns true if the guest is there without its lock. Whoever is about to start
// or change a VM takes the lock instead, and lets the ownership of the disks decide.
bool vm_presence_find(const struct vm *vm, struct vm_runner *runner);
