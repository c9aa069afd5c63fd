// SPDX-License-Identifier: Apache-2.0
// The memory that the linked clones of one state begin with: once on a node, in a sealed memfd that
// goes with the last of them. Nobody owns it; the next clone gets it from any keeper that has it:
//
//   /run/lunvm/NAME-INODE/base ─► /proc/KEEPER/fd/N ─► memfd "base ID"
#pragma once

#include "hypervisor/link/moving/manifest.h"

// Whether a clone of the state with this `id` runs here.
bool shared_base_is_here(uint64_t id);
// For `vm`, which has settled here; from the state at `path` if nobody has it. -1 with one sentence
// in `why`.
int shared_base_get(const struct vm *vm, uint64_t id, const char *path, struct text *why);
void shared_base_put(const struct vm *vm, int base); // -1: nothing
