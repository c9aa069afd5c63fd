// SPDX-License-Identifier: Apache-2.0
// A process of `lunvm listen` that keeps the plan (ha_plan.h) current: it records this host's
// facts, plans again after each change of the cluster, and on Pacemaker's coordinator posts new
// warnings as events. A restart does not wait for it.
#pragma once

_Noreturn void watcher_run(void);
