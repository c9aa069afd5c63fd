// SPDX-License-Identifier: Apache-2.0
// Whether this host has what a VM needs to start: its bridges, files, TPM emulator and CPU. None
// of them is taken or changed, so it can be asked about a VM that runs elsewhere.
#pragma once

#include "hypervisor/vm/vm.h"

// Only the TPM emulator, the CPU baseline and the pass-through devices. False with a phrase in
// `why`.
bool host_fitness_check_hardware(const struct vm *vm, struct text *why);
// All but QEMU and the files on volumes, which are the same for all hosts. False with a phrase in
// `why`.
bool host_fitness_check(const struct vm *vm, struct text *why);
// Those files too. Looking at one takes a lock from the host that uses it.
bool host_fitness_check_all_files(const struct vm *vm, struct text *why);
