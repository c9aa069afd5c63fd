// SPDX-License-Identifier: Apache-2.0
// What the subcommands that start, stop and migrate VMs share: their options as wishes.
#pragma once

#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/operations/power/migration.h"
#include "hypervisor/tool/tool.h"

enum { TOOL_POWER_WHY_BYTES = 4 * PATH_MAX };

extern const struct cli_option tool_no_ha_options[];

struct start_wish tool_start_wish(const struct tool_options *options);
struct copy_wish tool_copy_wish(const struct tool_options *options);
// `stop` may be NULL.
struct migration tool_migration(const struct tool_options *options, struct stop_request *stop);
