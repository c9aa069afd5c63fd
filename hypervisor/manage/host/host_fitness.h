// SPDX-License-Identifier: Apache-2.0
// Whether this host has what a VM needs to start: its bridges, files, TPM emulator and CPU. None
// of them is taken or changed, so it can be asked about a VM that runs elsewhere.
#pragma once

#include "hypervisor/vm/vm.h"

// Only the TPM emulator, the CPU baseline and the pass-through devices. False with a phrase in
// `why`.
bool host_fitness_check_hardware(const struct vm *vm, struct text *why);
// A file on a volume is the same for all hosts, and looking at it takes a lock from the one that
// uses it. So only `is_thorough` does; otherwise the volume must be mounted. False with a phrase in
// `why`.
bool host_fitness_check(const struct vm *vm, bool is_thorough, struct text *why);
