// SPDX-License-Identifier: Apache-2.0
// What the subcommands of `lunvm ha` share.
#pragma once

#include "hypervisor/tool/tool_power.h"

extern const struct cli_command ha_set_command, ha_status_command;
