// SPDX-License-Identifier: Apache-2.0
// lunvm ft test.
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/operations/ha/tolerance.h"
#include "hypervisor/tool/tolerance/ft_commands.h"
#include "hypervisor/tool/tool_power.h"

static int test(struct vm *vm, const struct tool_options *options)
{
    TEXT(host, NAME_MAX + 1);
    TEXT(why, FT_WHY_BYTES);
    if (!tolerance_test(vm, tool_is_given(options, "no-ha"), &host, &tool_remarks, &why))
        return tool_fail_why(CODE_STANDBY, &why);
    tool_outcome_add("host", json_object_new_string(host.bytes));
    return TOOL_EXIT_OK;
}

static int run_test(const struct cli_call *call)
{
    return tool_on_vm(call, test);
}

const struct cli_command ft_test_command = {
    .name = "test",
    .operands = "NAME",
    .summary = "Let a VM's standby take over",
    .notes = "Kills the VM's process without warning, as a failure would, and returns when the "
             "guest continues on the host of "
             "the standby. The VM has no standby until a new one is ready.",
    .examples = "lunvm ft test db\n",
    .options = {tool_no_ha_options, tool_outcome_options},
    .run = run_test,
};
