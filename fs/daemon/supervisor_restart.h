// SPDX-License-Identifier: Apache-2.0
// The supervisor's part of `lunfs restart`: checking the installed binary, and executing it.
#pragma once

#include <stdbool.h>

#include "fs/daemon/supervisor.h"

struct text;

// Whether the installed binary accepts this mount's options and state; if not, `why` says so.
// Waits for it, a few seconds at most. `*can_hold`: it has printed SUPERVISOR_CAN_HOLD, which that
// of release 0.4.0 does not.
#define SUPERVISOR_CAN_HOLD "keeps locks\n"
bool supervisor_restart_is_possible(const struct supervisor_config *config, int state,
                                    bool *can_hold, struct text *why);
// Replaces this process. Returns -errno if that fails; nothing has changed then.
int supervisor_restart(const struct supervisor_config *config,
                       const struct supervisor_handover *handover);
// The installed binary's part of that check. -ERROR_OLD_RELEASE, with a sentence in `why`, if the
// running daemon, a host beside it or the module of its exports is of a release before 0.4.0: the
// new daemon could then not continue the mount. Otherwise 0. A daemon that does not answer serves
// nothing, so it may be replaced.
int supervisor_check_releases(const struct supervisor_handover *handover, const char *directory,
                              struct text *why);
