// SPDX-License-Identifier: Apache-2.0
// The volumes that a check must not touch: it would hang there, and reading a file of a stalled
// host would start the countdown to that host's fence. A VM, a link or a record on another volume
// can lead to any of them. So a check runs in a mount namespace that lacks them (rule 107).
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"

struct text;

struct stalled_volumes {
    struct paths mounts, reasons; // in the same order
    struct paths others;          // the volumes that respond
};

// Only asks the daemons.
void stalled_volumes_find(struct stalled_volumes *stalled);
void stalled_volumes_deinit(struct stalled_volumes *stalled);
// From now on this process and its children have only the other volumes. Nothing changes for any
// other process. False with a sentence in `why`; some may then still be there.
bool stalled_volumes_hide(const struct stalled_volumes *stalled, struct text *why);
