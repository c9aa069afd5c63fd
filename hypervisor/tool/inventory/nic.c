// SPDX-License-Identifier: Apache-2.0
// lunvm nic: lists the NICs of a VM, and connects one to another network.
#include "hypervisor/operations/devices/nic.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_parts.h"

static int move_nic(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, 2 * PATH_MAX + 300);
    return tool_conclude(nic_connect(vm, options->second, options->third, &tool_remarks, &why),
                         CODE_CHANGE, &why);
}

static int run_nic(const struct cli_call *call)
{
    return tool_on_vm(call, move_nic);
}

static void print_nics(const struct machine_options *machine)
{
    struct cli_table table;
    cli_table_init(&table, "MAC\tNETWORK");
    for (unsigned i = 0; i < machine->card_count; i++) {
        TEXT(mac, 20);
        TEXT(network, 200);
        card_add_mac(&mac, machine->cards[i].mac);
        card_add_network(&network, &machine->cards[i]);
        vm_nic_add_settings(&network, &machine->cards[i]);
        cli_table_add(&table, "%s", mac.bytes);
        cli_table_add(&table, "%s", network.bytes);
    }
    cli_table_finish(&table, stdout);
}

static int list(struct vm *vm, const struct tool_options *options)
{
    if (!options->json) {
        print_nics(&vm->machine);
        return TOOL_EXIT_OK;
    }
    CLEANUP_JSON struct json_object *nics = json_object_new_array();
    for (unsigned i = 0; i < vm->machine.card_count; i++)
        json_object_array_add(nics, vm_nic_describe(&vm->machine.cards[i]));
    cli_json_print(nics);
    return TOOL_EXIT_OK;
}

static int run_list(const struct cli_call *call)
{
    return tool_on_vm(call, list);
}

// --- command line --------------------------------------------------------------------------------

// `nic`, if it is not NULL, is one that the VM must have.
static bool is_vm(const char *name, const char *nic)
{
    static struct vm vm;
    char directory[PATH_MAX];
    TEXT(ignored, 1); // the subcommand that is chosen looks again, and reports it
    if (!vm_name_resolve(name, NULL, directory, &ignored) || !vm_load(&vm, directory, &ignored))
        return false;
    bool fits = nic == NULL || vm_find_card(&vm, nic, &ignored) >= 0;
    vm_unload(&vm);
    return fits;
}

// In the short form, `lunvm nic add br0 user` changes the NIC br0 of a VM that is called "add".
static bool is_short_form(int count, char *const *operands)
{
    return count == 3 && is_vm(operands[0], NULL) &&
           (is_vm(operands[0], operands[1]) || !is_vm(operands[1], NULL));
}

static const struct cli_command list_command = {
    .name = "list",
    .operands = "NAME",
    .summary = "List the NICs of a VM",
    .examples = "lunvm nic list web\n",
    .options = {cli_json_options},
    .run = run_list,
};

static const struct cli_command set_command = {
    .name = "set",
    .operands = "NAME NIC NETWORK",
    .summary = "Connect a NIC to another network, with the same MAC address and PCI slot",
    .notes =
        "NIC is as for `lunvm nic link`. NETWORK is bridge=NAME[,vlan=N], user, or a tap device. "
        "While the VM runs, a NIC can move only from a bridge to a bridge.",
    .examples = "lunvm nic set web br0 bridge=br1,vlan=20\n",
    .options = {tool_outcome_options},
    .run = run_nic,
};

const struct cli_command tool_nic_command = {
    .name = "nic",
    .operands = "NAME NIC NETWORK",
    .summary = "Manage the NICs of a VM",
    .notes = "Without a subcommand it is 'lunvm nic set'.",
    .options = {tool_outcome_options},
    .subcommands = CLI_COMMANDS(&list_command, &tool_nic_add_command, &set_command,
                                &tool_link_command, &tool_nic_remove_command),
    .run = run_nic,
    .owns_operands = is_short_form,
};
