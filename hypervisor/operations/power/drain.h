// SPDX-License-Identifier: Apache-2.0
// Migrates all VMs off a node, the calm ones first, because they are gone soonest. Each goes to the
// node whose VMs have the least memory or, if that one does not take it, to the next.
#pragma once

#include "hypervisor/operations/power/migration.h"

// Of the VMs below `directory`, or with NULL of all. Each migration that fails is told as a cause.
// It initializes `migration->stop`, which is not NULL, once it has listed the VMs. False with one
// sentence in `why`.
bool drain_run(const char *directory, const char *node_name, const struct migration *migration,
               struct text *why);
