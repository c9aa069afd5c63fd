// SPDX-License-Identifier: Apache-2.0
// A clone of a saved machine becomes a saved machine, too: its disks are offered, and its state
// shares its blocks with the original's, and has a manifest of its own behind them (state_file.h).
#pragma once

#include "hypervisor/link/moving/state_file.h"

struct linked_original {
    char path[VM_PATH_BYTES];
    struct section_stream state;
    struct manifest manifest;
    struct state_places places;
};

// `vm` has been taken. False with one sentence in `why`, now and later; to be closed in any case.
bool linked_original_open(struct linked_original *original, const struct vm *vm, struct text *why);
void linked_original_close(struct linked_original *original);

// `clone` has been taken, has clones of the original's disks, and no cards. If this fails, or is
// cut off, it is a machine that is off.
bool linked_clone_make(struct linked_original *original, struct vm *clone);
