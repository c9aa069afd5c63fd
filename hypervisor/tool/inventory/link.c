// SPDX-License-Identifier: Apache-2.0
// lunvm link: plugs in or pulls out the cable of a NIC.
#include <strings.h>

#include "base/text.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/tool/tool.h"

static int set_link(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, 2 * PATH_MAX + 300);
    bool is_up = strcasecmp(options->third, "up") == 0;
    if (!is_up && strcasecmp(options->third, "down") != 0)
        return tool_refuse("invalid link state '%.60s': use up or down", options->third);
    return tool_conclude(nic_set_cable(vm, options->second, is_up, &why), CODE_CHANGE, &why);
}

static int run_link(const struct cli_call *call)
{
    return tool_on_vm(call, set_link);
}

const struct cli_command tool_link_command = {
    .name = "link",
    .operands = "NAME NIC up|down",
    .summary = "Connect or disconnect the cable of a NIC",
    .notes = "NIC is a MAC address, or the bridge or tap device of exactly one NIC. The setting "
             "lasts through reboots and migrations.",
    .examples = "lunvm nic link web br0 down\n",
    .options = {tool_outcome_options},
    .run = run_link,
};
