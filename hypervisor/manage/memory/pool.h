// SPDX-License-Identifier: Apache-2.0
// The memory that this node has for machines, and admission: what is reserved for those that run on
// it never adds up to more. A reservation stands in the machine's folder under /run, and counts as
// long as that is locked (vm_settle_here).
#pragma once

#include "hypervisor/vm/vm.h"

// What was set since the host began; else nine tenths of its memory.
uint64_t memory_pool_bytes(void);
// Both return false with one sentence in `why`: the reservations would not fit.
bool memory_pool_set(uint64_t bytes, struct text *why);        // 0: as if it never was
bool memory_pool_admit(const struct vm *vm, struct text *why); // one that has settled here
// Whether `next` would be admitted in place of a VM that runs here. Reserves nothing.
bool memory_pool_check_swap(const struct vm *running, const struct vm *next, struct text *why);
// A standby, whose folder has VM_RUN_STANDBY when it is admitted, reserves all its memory until it
// takes over. 0 for the folder of any other VM.
uint64_t memory_pool_standby_bytes(const char *folder);
