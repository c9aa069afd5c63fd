// SPDX-License-Identifier: Apache-2.0
// The VM that an operation is about. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/engine/engine.h"
#include "hypervisor/vm/vm.h"

// Loads it with its ID, and notes it for the command's event. `operand` is how the user has named
// it, or "". After true it needs vm_unload.
bool target_load(struct vm *vm, const char *directory, const char *operand, struct text *why);
// Whether its engine can do that with it.
bool target_require(const struct vm *vm, enum engine_ability ability, struct text *why);
