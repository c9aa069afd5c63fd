// SPDX-License-Identifier: Apache-2.0
// Removes the locks that our own dead processes have left in a repository (rule 127).
#pragma once

#include "hypervisor/storage/restic/restic.h"

// `restic unlock` cannot be told which locks to remove, so it runs only if all of them have the
// `owner` and are dead. The caller knows that no process of that owner has an exclusive lock, and
// if it `is_alone`, that none has any. restic then still keeps that of another host, or of an
// earlier boot, for 30 minutes. True if it has run.
bool restic_locks_clear(const struct restic *restic, bool is_alone);
