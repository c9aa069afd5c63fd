// SPDX-License-Identifier: Apache-2.0
// What the changes of high availability require. False with one sentence in `why`.
#pragma once

#include "hypervisor/manage/ha/protection.h"

// `lunvm ha enable` has been run.
bool ha_check_enabled(const struct cib *cib, struct text *why);
// Each VM runs on a host that is known.
// A planner of release 0.4.0 would undo a plan that heeds what it does not know.
bool ha_check_upgraded(const struct cib *cib, struct text *why);
bool ha_check_located(const struct inventory *inventory, struct text *why);
// The volumes can fence a failed host without an administrator.
bool ha_check_fencing(struct text *why);
