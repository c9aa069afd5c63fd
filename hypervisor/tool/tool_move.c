// SPDX-License-Identifier: Apache-2.0
// lunvm migrate, save and host drain.
#include "base/cli/json.h"
#include "base/host/stop_request.h"
#include "base/text.h"
#include "hypervisor/operations/power/drain.h"
#include "hypervisor/operations/power/stop.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/tool/tool_power.h"

struct copy_wish tool_copy_wish(const struct tool_options *options)
{
    return (struct copy_wish){.downtime_ms = options->downtime_ms,
                              .bytes_per_s = options->bytes_per_s,
                              .stream_count = options->stream_count,
                              .if_busy = options->if_busy,
                              .compresses = tool_is_given(options, "compress"),
                              .goes_through_lun = tool_is_given(options, "quick"),
                              .fits_engine = options->call->command != &tool_migrate_command,
                              .tell = options->json ? cli_json_print_line : NULL};
}

struct migration tool_migration(const struct tool_options *options, struct stop_request *stop)
{
    return (struct migration){tool_copy_wish(options), tool_is_given(options, "no-ha"), stop,
                              &tool_remarks};
}

static int save(struct vm *vm, const struct tool_options *options)
{
    const struct copy_wish wish = tool_copy_wish(options);
    TEXT(why, TOOL_POWER_WHY_BYTES);
    bool is_done = stop_save(vm, &wish, tool_is_given(options, "no-ha"), &tool_remarks, &why);
    return tool_conclude(is_done, CODE_MOVE, &why);
}

static int migrate(struct vm *vm, const struct tool_options *options)
{
    struct stop_request stop;
    const struct migration migration = tool_migration(options, &stop);
    TEXT(why, TOOL_POWER_WHY_BYTES);
    stop_request_init(&stop);
    bool is_done = target_require(vm, ENGINE_MOVES, &why) &&
                   migration_run(vm, options->second, &migration, &why);
    return tool_conclude(is_done, CODE_MOVE, &why);
}

static int run_move(const struct cli_call *call)
{
    return tool_on_vm(call, call->command == &tool_save_command ? save : migrate);
}

static int run_drain(const struct cli_call *call)
{
    struct tool_options options;
    struct stop_request stop;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    const struct migration migration = tool_migration(&options, &stop);
    return tool_conclude(drain_run(options.target, options.second, &migration, &why), CODE_MOVE,
                         &why);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_migrate_command = {
    .name = "migrate",
    .alias = "move",
    .operands = "NAME NODE",
    .summary = "Live-migrate a VM to another node",
    .notes =
        "'lunvm host listen' must be running on NODE. Ctrl-C cancels the migration, and the VM "
        "continues where it was.",
    .examples = "lunvm migrate web n2\n"
                "lunvm migrate web n2 --bandwidth 5Gbit --downtime 100ms\n",
    .options = {tool_copy_options, tool_migration_options, tool_no_ha_options, tool_event_options},
    .run = run_move,
};

const struct cli_command tool_save_command = {
    .name = "save",
    .operands = "NAME",
    .summary = "Save the state of a running VM to the volume and stop it",
    .notes = "Its disks cannot be written until it is restored or started.",
    .examples = "lunvm save web\n",
    .options = {tool_copy_options, tool_no_ha_options, tool_event_options},
    .run = run_move,
};

const struct cli_command tool_drain_command = {
    .name = "drain",
    .operands = "[DIRECTORY] NODE",
    .summary = "Live-migrate all VMs off a node",
    .notes = "Migrates the VMs that 'lunvm list [DIRECTORY]' shows on NODE.",
    .examples = "lunvm host drain n1 --if-busy force\n",
    .options = {tool_copy_options, tool_migration_options, tool_event_options},
    .run = run_drain,
};
