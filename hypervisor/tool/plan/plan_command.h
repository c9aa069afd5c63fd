// SPDX-License-Identifier: Apache-2.0
// `lunvm plan`. lunvm has only the table, and executes the helper lunvm-plan, which parses the same
// table and selects the work by the command's id. That keeps the code out of every VM's process.
#pragma once

#include "base/cli/cli.h"

enum plan_command_id {
    PLAN_DEFINE = 1,
    PLAN_DELETE,
    PLAN_LIST,
    PLAN_SHOW,
    PLAN_STATUS,
    PLAN_SYNC,
    PLAN_TEST,
    PLAN_CLEANUP,
    PLAN_FAILOVER,
    PLAN_FAILBACK,
    PLAN_START,
    PLAN_STOP,
    PLAN_SERVE,
};

extern const struct cli_command tool_plan_command;
