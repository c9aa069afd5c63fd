// SPDX-License-Identifier: Apache-2.0
// lunfs snapshot serve
#pragma once

#include "base/cli/cli.h"

extern const struct cli_command tool_snapshot_serve_command;
