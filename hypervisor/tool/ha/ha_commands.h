// SPDX-License-Identifier: Apache-2.0
// What the subcommands of `lunvm ha` share.
#pragma once

#include "hypervisor/operations/ha/ha_checks.h"
#include "hypervisor/tool/tool_power.h"

enum { HA_WHY_BYTES = 2 * PATH_MAX };

extern const struct cli_command ha_set_command, ha_status_command;

// Names of restart priorities, which end with NULL, and Pacemaker's number for each.
extern const char *const ha_priority_names[];
extern const int ha_priority_values[];
