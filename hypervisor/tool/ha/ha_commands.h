// SPDX-License-Identifier: Apache-2.0
// What the subcommands of `lunvm ha` share.
#pragma once

#include "hypervisor/tool/tool_protected.h"

enum { HA_WHY_BYTES = 2 * PATH_MAX };

extern const struct cli_command ha_set_command, ha_status_command;

// Names of restart priorities, which end with NULL, and Pacemaker's number for each.
extern const char *const ha_priority_names[];
extern const int ha_priority_values[];

// False with a sentence in `why` unless `lunvm ha enable` has been run.
bool ha_check_enabled(const struct cib *cib, struct text *why);
// False with a sentence in `why` if a VM runs on a host that is not known.
bool ha_check_located(const struct inventory *inventory, struct text *why);
// Whether the volumes can fence a failed host without an administrator.
bool ha_check_fencing(struct text *why);
