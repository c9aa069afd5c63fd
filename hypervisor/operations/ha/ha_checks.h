// SPDX-License-Identifier: Apache-2.0
// What the changes of high availability require. False with one sentence in `why`.
#pragma once

#include "hypervisor/manage/ha/protection.h"

// `lunvm ha enable` has been run.
bool ha_check_enabled(const struct cib *cib, struct text *why);
// Each VM runs on a host that is known.
bool ha_check_located(const struct inventory *inventory, struct text *why);
// The volumes can fence a failed host without an administrator.
bool ha_check_fencing(struct text *why);
