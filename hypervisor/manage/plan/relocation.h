// SPDX-License-Identifier: Apache-2.0
// Takes a plan to another volume of this site, with its replicas and directories. Its VMs have left
// before (hypervisor/operations/moving/empty.h).
//
//   this site    copies the members ──┬─────────────────── stores the plan ── removes the old ones
//   other site                        └ stores the plan, redirects its jobs
//
// The old replicas can be promoted until the plan is on the new volume. The old plan goes last, so
// a command that was killed is found and repeated.
#pragma once

#include "hypervisor/manage/plan/site.h"

// `site` comes from site_init. Both volumes are mount points without links.
bool plan_relocate(struct site *site, const char *from, const char *to, struct text *why);
