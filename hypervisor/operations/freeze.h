// SPDX-License-Identifier: Apache-2.0
// Freezes and thaws the file systems of a running guest, through its supervisor
// (hypervisor/keeper/keeper_freeze.h). What returns false has put one sentence into `why`.
#pragma once

#include <stdbool.h>

#include "hypervisor/link/control_call.h"

struct vm;

struct freeze {
    const struct vm *vm;
    struct control_session session; // the supervisor thaws when it ends
    bool needs_thaw;
};

// Waits up to a minute for a migration, or for another command's freeze. True also if the guest was
// frozen before, and then it stays so. freeze_end is due in either case.
bool freeze_begin(struct freeze *freeze, const struct vm *vm, struct text *why);
// False, with CODE_THAW or CODE_STILL_FROZEN, unless the freeze has held until now and is over.
bool freeze_end(struct freeze *freeze, struct text *why);

// A freeze that outlasts this process, and the end of any freeze. Both tell the number of file
// systems.
bool freeze_keep(const struct vm *vm, int *count, struct text *why);
bool freeze_thaw(const struct vm *vm, int *count, struct text *why);
