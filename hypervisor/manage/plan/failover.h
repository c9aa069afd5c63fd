// SPDX-License-Identifier: Apache-2.0
// Brings a plan's members to this site. A fail-back is the same in the other direction.
//
//   this site                         the other site
//   compares the roles     ◄───────   reports
//                          ◄───────   sends while the VMs run
//   checks the replicas
//                                     shuts the VMs down
//   becomes primary        ◄───────   sends the rest, becomes a replica; member by member
//   maps networks, starts the VMs
//
// Each can be repeated after a kill at any point. The caller has taken the plan (site_take).
#pragma once

#include "hypervisor/manage/plan/site.h"

// Whether the VMs of this site's replicas could run on this host, as a planned fail-over demands.
bool failover_check_replicas(const struct site *site, struct text *why);
// A dry run ends before the VMs are shut down.
bool failover_planned(const struct site *site, bool is_dry_run, struct text *why);
// Promotes the newest whole states, and tries to power off the VMs at the other site.
bool failover_forced(const struct site *site, struct text *why);
// Starts the VMs if all members are primary here. Unless it `ignores_other_site`, it refuses if
// that site answers and has primaries too.
bool failover_start(const struct site *site, bool ignores_other_site, struct text *why);
// Transfers now. Copies that have diverged are refused unless it `overwrites`.
bool failover_sync(const struct site *site, bool overwrites, struct text *why);
// Says what each site has changed in the members that have diverged, and returns their number.
size_t failover_tell_divergence(const struct site *site, struct json_object *own,
                                struct json_object *other);
