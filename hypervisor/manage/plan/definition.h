// SPDX-License-Identifier: Apache-2.0
// Creates, replaces and deletes a plan at both sites, or with `is_local` at this one only. `site`
// comes from site_init.
#pragma once

#include "hypervisor/manage/plan/site.h"

// Takes `plan` over. A new plan makes this the protected site. Unless it `is_local`, the members
// must be here, and get their replication jobs.
bool definition_store(struct site *site, struct plan *plan, bool is_local, struct text *why);
// Jobs and replicas stay.
bool definition_delete(struct site *site, bool is_local, struct text *why);
