// SPDX-License-Identifier: Apache-2.0
// lunvm link: plugs in or pulls out the cable of a NIC.
#include <strings.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm_parts.h"

static bool set_running(const struct vm *vm, const char *nic, bool is_up, struct text *why)
{
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "name", nic);
    json_add_flag(arguments, "up", is_up);
    int socket = vm_connect(vm, "control", why);
    bool is_done = socket >= 0 && control_call(socket, "set_link", arguments, NULL, why);
    json_object_put(arguments);
    return is_done;
}

static int set_link(struct vm *vm, const struct tool_options *options)
{
    struct vm_runner runner;
    TEXT(why, 2 * PATH_MAX + 300);
    bool is_up = strcasecmp(options->third, "up") == 0;
    if (!is_up && strcasecmp(options->third, "down") != 0)
        return tool_refuse("invalid link state '%.60s': use up or down", options->third);
    vm_find_runner(vm, &runner);
    bool is_done = runner.is_running ? set_running(vm, options->second, is_up, &why)
                                     : vm_presence_take_stopped(vm, &why) &&
                                           vm_set_link(vm, options->second, is_up, &why) >= 0;
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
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
