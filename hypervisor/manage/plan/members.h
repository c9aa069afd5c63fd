// SPDX-License-Identifier: Apache-2.0
// Which VM a name in a plan stands for. The plan's file has the names of the day on which it was
// defined, and is the same at both sites. Each site stores the VMs' IDs beside it, and follows them
// through renames and moves. A directory stays a path, because that is how VMs name its files.
//
// A site learns an ID that it lacks from the replicated directory that has the name: after an
// upgrade, at the recovery site, and when a replica has been given the ID of its source.
#pragma once

#include "hypervisor/manage/plan/site.h"

// Brings `id`, `directory`, `conflict` and `is_lost` of each VM up to date. Returns whether one of
// the first two has changed.
bool members_locate(const struct site *site);
// For a new version of the plan: a name keeps its VM. `by_name`: unless another VM has it now.
void members_inherit(struct plan *later, const struct plan *earlier, bool by_name);
// A name without an ID gets that of the VM that has it.
void members_identify(const struct site *site);
// Whether the path, which has no links, is a member or lies in one. `volume` is the plan's.
bool members_hold(const struct plan *plan, const char *volume, const char *path);
// Takes each member's `peer` from the other site's report.
void members_note_peers(const struct site *site, struct json_object *report);
