// SPDX-License-Identifier: Apache-2.0
// The subcommands of lunvm ft.
#pragma once

#include "hypervisor/tool/tool.h"

enum { FT_WHY_BYTES = PATH_MAX + 2000 };

extern const struct cli_command ft_enable_command, ft_disable_command, ft_status_command,
    ft_test_command;
