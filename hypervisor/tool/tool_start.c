// SPDX-License-Identifier: Apache-2.0
#include "base/text.h"
#include "hypervisor/operations/power/start.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/tool/tool_power.h"

const struct cli_option tool_no_ha_options[] = {
    {.name = "no-ha",
     .help = "Do not ask or tell Pacemaker, and skip placement rules and admission control"},
    {0},
};

struct start_wish tool_start_wish(const struct tool_options *options)
{
    return (struct start_wish){.host = cli_value(options->call, "on"),
                               .is_anywhere = tool_is_given(options, "any"),
                               .skips_ha = tool_is_given(options, "no-ha"),
                               .is_forced = options->is_forced,
                               .reading = {.is_eager = tool_is_given(options, "eager"),
                                           .bytes_per_s = options->bytes_per_s,
                                           .bandwidth = cli_value(options->call, "bandwidth")}};
}

static int start(struct vm *vm, const struct tool_options *options)
{
    const struct start_wish wish = tool_start_wish(options);
    TEXT(why, TOOL_POWER_WHY_BYTES);
    return tool_conclude(start_boot(vm, &wish, &tool_remarks, &why), CODE_START, &why);
}

static int run_start(const struct cli_call *call)
{
    return tool_on_vm(call, start);
}

static int restore(struct vm *vm, const struct tool_options *options)
{
    const struct start_wish wish = tool_start_wish(options);
    TEXT(why, TOOL_POWER_WHY_BYTES);
    bool is_done = (options->bytes_per_s == 0 || target_require(vm, ENGINE_LAZY_RESTORE, &why)) &&
                   start_restore(vm, &wish, &tool_remarks, &why);
    return tool_conclude(is_done, CODE_START, &why);
}

static int run_restore(const struct cli_call *call)
{
    if (call->operand_count > 1)
        return tool_restore_backup(call);
    if (cli_has(call, "ignore-time") || cli_has(call, "salvage"))
        return tool_refuse("--%s applies to a backup, not to a saved VM",
                           cli_has(call, "salvage") ? "salvage" : "ignore-time");
    return tool_on_vm(call, restore);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option start_options[] = {
    {.name = "force",
     .help = "Boot a saved VM and discard its saved state",
     .details = "For a VM that is not saved: boot it although its disk is the parent of another, "
                "which then no longer opens."},
    {0},
};

static const struct cli_option host_options[] = {
    {.name = "any", .help = "Run it on the least busy host that its rules allow"},
    {.name = "on",
     .value = "HOST",
     .help = "Run it on this host (default: the local one)",
     .details =
         "Another host must run 'lunvm host listen'. Placement rules and admission control apply."},
    {0},
};

const struct cli_command tool_start_command = {
    .name = "start",
    .operands = "NAME",
    .summary = "Start a VM in the background",
    .notes = "A VM runs on one node at a time.",
    .examples = "lunvm start web && lunvm console web\n",
    .options = {start_options, host_options, tool_no_ha_options, tool_outcome_options},
    .run = run_start,
    .needs_own_program = true,
};

const struct cli_command tool_restore_command = {
    .name = "restore",
    .operands = "NAME [FILE...]",
    .summary = "Continue a saved VM, or create a VM from backup files",
    .notes = "The files are a full backup and its increments, in any order; - is standard input. "
             "The VM that they create must not exist yet, and is not started.",
    .examples = "lunvm restore web\n"
                "lunvm restore web /backup/web.*\n",
    .options = {tool_restore_options, host_options, tool_no_ha_options, tool_chain_options,
                tool_salvage_options, tool_outcome_options},
    .run = run_restore,
    .needs_own_program = true,
};
