// SPDX-License-Identifier: Apache-2.0
// A process of `lunvm listen` that keeps the plan (ha_plan.h) current: it records this host's
// facts, plans again after each change of the cluster, and on Pacemaker's coordinator posts new
// warnings as events. A restart does not wait for it.
#pragma once

#include <stdbool.h>

struct text;

_Noreturn void watcher_run(void);
// Pacemaker's monitor of a volume calls this, so on each host that could run a VM (rule 83).
// If no watcher works here, it starts one in the background. That stand-in ends with Pacemaker, or
// when the service's watcher returns. False with a sentence in `why`.
bool watcher_ensure(struct text *why);
