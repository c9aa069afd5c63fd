// SPDX-License-Identifier: Apache-2.0
// The supervisor's part of `lunfs restart`: checking the installed binary, and executing it.
#pragma once

#include <stdbool.h>

#include "fs/daemon/supervisor.h"

struct text;

// Whether the installed binary accepts this mount's options and state; if not, `why` says so.
// Waits for it, a few seconds at most.
bool supervisor_restart_is_possible(const struct supervisor_config *config, int state,
                                    struct text *why);
// Replaces this process. Returns -errno if that fails; nothing has changed then.
int supervisor_restart(const struct supervisor_config *config,
                       const struct supervisor_handover *handover);
