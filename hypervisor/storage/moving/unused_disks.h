// SPDX-License-Identifier: Apache-2.0
// No start takes over a disk that its VM no longer uses, so the claim that a failed host or an
// interrupted migration has left on it would stay for good (rule 80).
#pragma once

#include <stdbool.h>

struct text;
struct vm;

// Before such a disk of `vm` is deleted, moved or replaced: ends that claim. False with a sentence
// in `why` if the disk keeps a claim, as when it is served or the VM's saved state needs it.
bool unused_disk_free(const struct vm *vm, const char *file, struct text *why);
// The same, but leaves an offer that the saved state of `vm` needs.
bool unused_disk_free_unless_saved(const struct vm *vm, const char *file, struct text *why);
// For a disk whose file stays: ends the claim if it can, but no offer, so that every saved state
// remains usable.
void unused_disk_free_unless_offered(const struct vm *vm, const char *file);
