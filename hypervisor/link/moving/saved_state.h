// SPDX-License-Identifier: Apache-2.0
// What commands other than restore need to know of a VM's saved state.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct text;
struct vm;

// False with a sentence in `why` if the VM is saved and its description no longer fits the state.
bool saved_state_fits(const struct vm *vm, struct text *why);
// Whether the VM is saved, and could not be restored without this offer of the file. Also true if
// the state cannot be read.
bool saved_state_needs(const struct vm *vm, const char *file, uint64_t generation);
// Before the state is discarded: ends its claims on disks that were detached since. The VM has been
// taken, and has not settled. A disk that another VM has used meanwhile is left alone.
void saved_state_release_detached(struct vm *vm);
