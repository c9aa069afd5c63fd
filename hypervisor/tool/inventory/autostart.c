// SPDX-License-Identifier: Apache-2.0
// lunvm autostart: sets and lists the VMs that start when their host boots.
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/autostart.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"

enum { ORDER = 100, MS_PER_S = 1000, WHY_BYTES = 2 * PATH_MAX };

// --- one VM --------------------------------------------------------------------------------------

// What is not given stays.
static bool apply_options(const struct cli_call *call, struct vm_autostart *setting,
                          struct text *why)
{
    static const struct value_rule orders = {
        .name = "--order", .example = "10", .min = 1, .max = VM_AUTOSTART_ORDER_MAX};
    static const struct value_rule delays = {
        .name = "--delay", .example = "30s", .max = VM_AUTOSTART_DELAY_MS_MAX};
    uint64_t order = setting->order;
    bool is_valid =
        (!cli_has(call, "order") ||
         value_parse_number(cli_value(call, "order"), &orders, &order, why)) &&
        (!cli_has(call, "delay") ||
         value_parse_duration(cli_value(call, "delay"), &delays, &setting->delay_ms, why));
    setting->order = (unsigned)order;
    return is_valid;
}

static bool check_can_start(const struct vm *vm, struct text *why)
{
    if (vm->origin.is_user_writable)
        text_fail(why, CODE_ACCESS,
                  "%s cannot start at boot, because a user other than root can change its "
                  "directory or its vm.json",
                  vm->name);
    else
        return vm_check_no_template(vm, why);
    return false;
}

static bool store(const struct vm *vm, const struct cli_call *call, struct vm_labels *labels,
                  struct text *why)
{
    struct vm_autostart *setting = &labels->autostart;
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_labels_read(vm, labels, why))
        return false;
    if (cli_has(call, "off")) {
        *setting = (struct vm_autostart){.is_on = false};
        return vm_labels_write(vm, labels, why);
    }
    if (!setting->is_on)
        *setting = (struct vm_autostart){.is_on = true, .order = ORDER};
    text_copy(setting->vm, sizeof(setting->vm), vm->id);
    node_name_own(setting->host);
    return apply_options(call, setting, why) && vm_labels_write(vm, labels, why);
}

static void say_who_starts(const struct vm *vm, const struct vm_autostart *setting)
{
    char host[HOST_NAME_MAX + 1];
    autostart_find_host(vm, setting, host);
    if (run_record_is_protected(vm))
        tool_warn("warning: this has no effect while HA protects %s; see `lunvm ha set --at-boot`",
                  vm->name);
    else
        tool_say("%s starts when the host boots on which it has last run; now that is %s.",
                 vm->name, host);
}

static int change(struct vm *vm, const struct tool_options *options)
{
    const struct cli_call *call = options->call;
    struct vm_labels labels;
    TEXT(why, WHY_BYTES);
    bool is_on = !cli_has(call, "off");
    if (!is_on && (cli_has(call, "order") || cli_has(call, "delay")))
        return tool_refuse("--off cannot be combined with --order or --delay");
    if (!apply_options(call, &(struct vm_autostart){.order = ORDER}, &why))
        return tool_refuse("%s", why.bytes);
    if ((is_on && !check_can_start(vm, &why)) || !store(vm, call, &labels, &why))
        return tool_fail_why(CODE_CHANGE, &why);
    if (is_on)
        say_who_starts(vm, &labels.autostart);
    return TOOL_EXIT_OK;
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
