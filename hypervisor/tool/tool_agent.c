// SPDX-License-Identifier: Apache-2.0
// Verbs that ask QEMU's agent in the guest.
#include <stdio.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/operations/freeze.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/vm.h"

// NULL: standard error has been told why.
static struct json_object *ask(const struct vm *vm, const char *command)
{
    struct json_object *answer = NULL;
    TEXT(why, 1024);
    int socket = vm_connect(vm, "agent", &why);
    if (socket < 0)
        tool_fail_why(CODE_FAILED, &why);
    else if (!agent_call(socket, command, &answer, &why))
        tool_fail(code_or(&why, CODE_FAILED), "%s: %s", vm->name, why.bytes);
    return answer;
}

static int switch_freeze(const struct vm *vm, bool (*run)(const struct vm *, int *, struct text *),
                         const char *what)
{
    int count;
    TEXT(why, 1024);
    if (!run(vm, &count, &why))
        return tool_fail_why(CODE_FAILED, &why);
    tool_say("%s: %d file system%s %s", vm->name, count, count == 1 ? "" : "s", what);
    return TOOL_EXIT_OK;
}

static int freeze(struct vm *vm, const struct tool_options *options)
{
    (void)options;
    snapshot_prepare_maps(vm); // a snapshot or a clone is likely to follow
    return switch_freeze(vm, freeze_keep, "frozen until `lunvm thaw`");
}

static int thaw(struct vm *vm, const struct tool_options *options)
{
    (void)options;
    return switch_freeze(vm, freeze_thaw, "thawed");
}

static void add_interface(struct cli_table *table, struct json_object *interface)
{
    struct json_object *addresses = json_object_object_get(interface, "ip-addresses");
    size_t count = json_length(addresses);
    for (size_t i = 0; i < count; i++) {
        struct json_object *address = json_object_array_get_idx(addresses, i);
        cli_table_add(table, "%s", json_text_or(interface, "name", "-"));
        cli_table_add(table, "%s", json_text_or(interface, "hardware-address", "-"));
        cli_table_add(table, "%s/%s", json_text_or(address, "ip-address", "-"),
                      json_text_or(address, "prefix", "-"));
    }
}

static void print_interfaces(struct json_object *interfaces)
{
    struct cli_table table;
    size_t count = json_length(interfaces);
    cli_table_init(&table, "\t\t");
    for (size_t i = 0; i < count; i++)
        add_interface(&table, json_object_array_get_idx(interfaces, i));
    cli_table_finish(&table, stdout);
}

static int show_addresses(struct vm *vm, const struct tool_options *options)
{
    struct json_object *interfaces = ask(vm, "guest-network-get-interfaces");
    if (interfaces == NULL)
        return TOOL_EXIT_FAILURE;
    if (options->json)
        cli_json_print(interfaces);
    else
        print_interfaces(interfaces);
    json_object_put(interfaces);
    return TOOL_EXIT_OK;
}

static int run_freeze(const struct cli_call *call)
{
    return tool_on_vm(call, freeze);
}

static int run_thaw(const struct cli_call *call)
{
    return tool_on_vm(call, thaw);
}

static int run_addresses(const struct cli_call *call)
{
    return tool_on_vm(call, show_addresses);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_freeze_command = {
    .name = "freeze",
    .operands = "NAME",
    .summary = "Flush and freeze the file systems of the guest",
    .notes =
        "Needs qemu-guest-agent in the guest. A clone made while they are frozen needs no repair.",
    .examples = "lunvm freeze web && lunvm clone web copy; lunvm thaw web\n",
    .options = {tool_outcome_options},
    .run = run_freeze,
};

const struct cli_command tool_thaw_command = {
    .name = "thaw",
    .operands = "NAME",
    .summary = "Thaw the file systems of the guest",
    .examples = "lunvm thaw web\n",
    .options = {tool_outcome_options},
    .run = run_thaw,
};

const struct cli_command tool_addresses_command = {
    .name = "addresses",
    .operands = "NAME",
    .summary = "Show the network addresses of the guest",
    .notes = "Needs qemu-guest-agent in the guest.",
    .examples = "lunvm addresses web\n",
    .options = {cli_json_options},
    .run = run_addresses,
};
