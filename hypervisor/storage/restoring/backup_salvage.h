// SPDX-License-Identifier: Apache-2.0
// Reads what is intact of one backup file, whatever else of it is damaged, unreadable or cut off.
// Every byte that the target does not list as lost afterwards is right.
#pragma once

#include "hypervisor/storage/restoring/backup_target.h"

// `file` stays the caller's, and is negative for a backup that is missing. Ends this backup in the
// target. False with a sentence in the target's `why`, as after an outage, but never for damage.
bool backup_salvage(int file, struct backup_target *target, bool *is_damaged);
