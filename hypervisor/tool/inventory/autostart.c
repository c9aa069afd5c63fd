// SPDX-License-Identifier: Apache-2.0
// lunvm autostart: sets and lists the VMs that start when their host boots.
#include <stdio.h>
#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/autostart.h"
#include "hypervisor/operations/recovery/recover.h"
#include "hypervisor/operations/settings/labels.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_names.h"

enum { MS_PER_S = 1000, WHY_BYTES = 2 * PATH_MAX };

// --- one VM --------------------------------------------------------------------------------------

static bool parse(const struct cli_call *call, struct autostart_wish *wish, struct text *why)
{
    static const struct value_rule orders = {
        .name = "--order", .example = "10", .min = 1, .max = VM_AUTOSTART_ORDER_MAX};
    static const struct value_rule delays = {
        .name = "--delay", .example = "30s", .max = VM_AUTOSTART_DELAY_MS_MAX};
    *wish = (struct autostart_wish){.is_on = !cli_has(call, "off"),
                                    .has_order = cli_has(call, "order"),
                                    .has_delay = cli_has(call, "delay")};
    if (!wish->is_on && (wish->has_order || wish->has_delay)) {
        text_fail(why, CODE_USAGE, "--off cannot be combined with --order or --delay");
        return false;
    }
    return (!wish->has_order ||
            value_parse_number(cli_value(call, "order"), &orders, &wish->order, why)) &&
           (!wish->has_delay ||
            value_parse_duration(cli_value(call, "delay"), &delays, &wish->delay_ms, why));
}

static int change(struct vm *vm, const struct tool_options *options)
{
    struct autostart_wish wish;
    TEXT(why, WHY_BYTES);
    if (!parse(options->call, &wish, &why))
        return tool_refuse("%s", why.bytes);
    return tool_conclude(labels_set_autostart(vm, &wish, &tool_remarks, &why), CODE_CHANGE, &why);
}

// --- all of them ---------------------------------------------------------------------------------

static void print_json(const struct autostart_list *all)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < all->count; i++) {
        const struct autostart_vm *entry = &all->each[i];
        struct json_object *row = json_append_object(rows);
        json_add_text(row, "name", basename(entry->directory));
        json_add_text(row, "id", entry->setting.vm);
        json_add_text(row, "directory", entry->directory);
        json_add_number(row, "order", entry->setting.order);
        json_add_number(row, "delay_ms", entry->setting.delay_ms);
        json_add_text(row, "host", entry->is_protected ? NULL : entry->host);
    }
    cli_json_print(rows);
}

static void print_table(const struct autostart_list *all)
{
    struct cli_table table;
    cli_table_init(&table, ">ORDER\t>DELAY\tSTARTED BY\tVM");
    for (size_t i = 0; i < all->count; i++) {
        const struct autostart_vm *entry = &all->each[i];
        cli_table_add(&table, "%u", entry->setting.order);
        cli_table_add(&table, "%g s", (double)entry->setting.delay_ms / MS_PER_S);
        cli_table_add(&table, "%s", entry->is_protected ? "HA" : entry->host);
        cli_table_add(&table, "%s", basename(entry->directory));
    }
    cli_table_finish(&table, stdout);
}

static int list(const struct cli_call *call)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct autostart_list all = {.count = 0};
    TEXT(why, WHY_BYTES);
    bool is_whole = true;
    if (call->given_count > cli_has(call, "json"))
        return tool_refuse("name the VM that is to be changed");
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count && is_whole; i++)
        is_whole = autostart_list_add(&all, volumes.each[i], &why);
    if (is_whole)
        (cli_has(call, "json") ? print_json : print_table)(&all);
    autostart_list_deinit(&all);
    return is_whole ? TOOL_EXIT_OK : tool_fail_why(CODE_FAILED, &why);
}

static int run_autostart(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, WHY_BYTES);
    if (call->operand_count == 0)
        return list(call);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (!vm_name_resolve(options.target, NULL, options.directories[0], &why))
        return tool_fail_why(CODE_CHANGE, &why);
    options.target = options.directories[0];
    recover_before_change(options.target, &tool_remarks);
    return tool_on_target(&options, change);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option autostart_options[] = {
    {.name = "order",
     .value = "N",
     .help = "VMs with a lower number start first, 1 to 9999 (default: 100)"},
    {.name = "delay",
     .value = "TIME",
     .help = "How long VMs with a higher number wait after its start, up to 1h (default: 0)"},
    {.name = "off", .help = "Do not start it at boot"},
    {0},
};

const struct cli_command tool_autostart_command = {
    .name = "autostart",
    .operands = "[NAME]",
    .summary = "Start a VM when its host boots, or list such VMs",
    .notes = "A VM is started by the host on which it has last run. The order holds across hosts "
             "that boot together. VMs that HA protects are left to it.",
    .examples = "lunvm autostart db --order 10 --delay 30s\n"
                "lunvm autostart\n",
    .options = {autostart_options, tool_outcome_options},
    .run = run_autostart,
};
