// SPDX-License-Identifier: Apache-2.0
// Maintenance mode. The host gets Pacemaker's standby mode only when it is empty, because Pacemaker
// recovers no failed host while it migrates, and no longer watches a VM that stays. What returns
// false has put one sentence into `why`.
#pragma once

#include "hypervisor/operations/power/migration.h"

// Each VM or standby that stays is told as a cause. It initializes `migration->stop`, which is not
// NULL, once the mode is set: until then a signal ends the process with nothing changed.
bool maintenance_enter(const char *host, const struct migration *migration, struct text *why);
bool maintenance_leave(const char *host, const struct remarks *remarks, struct text *why);
