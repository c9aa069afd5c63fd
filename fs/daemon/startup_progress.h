// SPDX-License-Identifier: Apache-2.0
// While a mount joins, the worker reports what it is waiting for: to the log, and through the guard
// to mount's standard error and systemd's status (fs/protocol/startup.h). It reports after 2 s,
// when the reason changes, and every 30 s.
#pragma once

#include "base/log.h"
#include "base/runtime/environment.h"
#include "fs/control/status.h"

struct startup_progress;

// `source` names the cluster or the local mount that is joining, and outlives the result.
// `descriptor` is the report pipe, or -1. Never NULL.
struct startup_progress *startup_progress_start(struct environment *environment, struct log *log,
                                                const struct status_source *source, int descriptor);
// Frees it.
void startup_progress_stop(struct startup_progress *progress);
