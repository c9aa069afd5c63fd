// SPDX-License-Identifier: Apache-2.0
// lunvm nic: connects a NIC to another network.
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_parts.h"

static bool move_running(const struct vm *vm, const struct tool_options *options, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "name", options->second);
    json_add_text(arguments, "network", options->third);
    int socket = vm_connect(vm, "control", why);
    return socket >= 0 && control_call(socket, "set-network", arguments, NULL, why);
}

static bool move_resting(struct vm *vm, const char *nic, const struct card_options *network,
                         struct text *why)
{
    int index = vm_presence_take_stopped(vm, why) ? vm_find_card(vm, nic, why) : -1;
    if (index < 0 || !vm_set_network(vm, (unsigned)index, network, why))
        return false;
    tool_warn_of_saved_state(vm);
    return true;
}

static int move_nic(struct vm *vm, const struct tool_options *options)
{
    struct vm_runner runner;
    struct card_options network;
    char words[VM_NETWORK_BYTES];
    TEXT(why, 2 * PATH_MAX + 300);
    if (!vm_nic_parse_network(&network, options->third, words, &why))
        return tool_refuse("%s", why.bytes);
    vm_find_runner(vm, &runner);
    bool is_done = runner.is_running ? move_running(vm, options, &why)
                                     : move_resting(vm, options->second, &network, &why);
    if (is_done)
        tool_warn_of_bridge(vm, &network);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_CHANGE, &why);
}

static int run_nic(const struct cli_call *call)
{
    return tool_on_vm(call, move_nic);
}

const struct cli_command tool_nic_command = {
    .name = "nic",
    .operands = "NAME NIC NETWORK",
    .summary = "Connect a NIC to another network, with the same MAC address and PCI slot",
    .notes = "NIC is as for `lunvm link`. NETWORK is bridge=NAME[,vlan=N], user, or a tap device. "
             "While the VM runs, a NIC can move only from a bridge to a bridge.",
    .examples = "lunvm nic web br0 bridge=br1,vlan=20\n",
    .options = {tool_outcome_options},
    .run = run_nic,
};
