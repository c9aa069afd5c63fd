// SPDX-License-Identifier: Apache-2.0
// lunvm rebalance.
#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/operations/ha/balancing.h"
#include "hypervisor/tool/ha/ha_commands.h"

enum {
    MEASURE_MS = 5000,
    MEASURE_MS_MIN = 100,
    THRESHOLD = 20,
    THRESHOLD_MIN = 5,
    PERCENT = 100,
    MOVES = 8,
    REASON_BYTES = 1024,
};

static const char *const resource_names[] = {
    [MODEL_CPU] = "CPU", [MODEL_MEMORY] = "memory", [MODEL_DISK] = "disk"};

static bool parse(const struct cli_call *call, struct balancing *plan, struct text *why)
{
    static const struct value_rule rules[] = {
        {.name = "--measure", .example = "30s", .min = MEASURE_MS_MIN, .max = HOST_MEASURE_MS_MAX},
        {.name = "--threshold", .example = "20", .min = THRESHOLD_MIN, .max = PERCENT},
        {.name = "--max-moves", .example = "4", .min = 1, .max = BALANCING_MOVES_MAX},
        {.name = "--disk-bandwidth", .example = "16Gbit", .min = 1}};
    const char *measure = cli_value(call, "measure"), *moves = cli_value(call, "max-moves");
    const char *bandwidth = cli_value(call, "disk-bandwidth");
    char *threshold = cli_value(call, "threshold");
    plan->wish = (struct inventory_wish){.measure_ms = MEASURE_MS,
                                         .is_eager = cli_has(call, "include-recent")};
    plan->threshold = THRESHOLD;
    plan->moves_max = MOVES;
    if (threshold != NULL && *threshold != '\0' && threshold[strlen(threshold) - 1] == '%')
        threshold[strlen(threshold) - 1] = '\0';
    return (measure == NULL ||
            value_parse_duration(measure, &rules[0], &plan->wish.measure_ms, why)) &&
           (threshold == NULL || value_parse_number(threshold, &rules[1], &plan->threshold, why)) &&
           (moves == NULL || value_parse_number(moves, &rules[2], &plan->moves_max, why)) &&
           (bandwidth == NULL ||
            value_parse_rate(bandwidth, &rules[3], &plan->wish.disk_bytes_per_s, why));
}

// --- printing ------------------------------------------------------------------------------------

static void describe(const struct model *model, const struct rebalance_move *move,
                     struct text *reason)
{
    text_add(reason, "%s is at %d%% on %s and %d%% on %s; afterwards %d%% and %d%%",
             resource_names[move->resource], move->from_percent[0], model->hosts[move->from].name,
             move->to_percent[0], model->hosts[move->to].name, move->from_percent[1],
             move->to_percent[1]);
}

static unsigned percent_of(const struct layout *layout, int host, enum model_resource resource)
{
    return (unsigned)(layout_usage(layout, host, resource) * PERCENT);
}

static void print_json(const struct balancing *plan, const struct layout *layout)
{
    static const char *const members[] = {"cpu_percent", "memory_percent", "disk_percent"};
    const struct model *model = layout->model;
    struct json_object *all = json_object_new_object(), *hosts = json_object_new_array(),
                       *moves = json_object_new_array();
    for (int i = 0; i < model->host_count; i++) {
        struct json_object *row = json_object_new_object();
        json_add_text(row, "name", model->hosts[i].name);
        json_add_flag(row, "takes_vms", model->hosts[i].unusable == NULL);
        for (int resource = 0; resource < MODEL_RESOURCES; resource++)
            json_add_number(row, members[resource], percent_of(layout, i, resource));
        json_object_array_add(hosts, row);
    }
    for (const struct rebalance_move *move = plan->moves; move < plan->moves + plan->count;
         move++) {
        struct json_object *row = json_append_object(moves);
        TEXT(reason, REASON_BYTES);
        describe(model, move, &reason);
        json_add_text(row, "vm", model->vms[move->vm].name);
        json_add_text(row, "directory", plan->inventory->directories.each[move->vm]);
        json_add_text(row, "from", model->hosts[move->from].name);
        json_add_text(row, "to", model->hosts[move->to].name);
        json_add_text(row, "reason", reason.bytes);
    }
    json_object_object_add(all, "hosts", hosts);
    json_object_object_add(all, "moves", moves);
    cli_json_print_line(all);
    json_object_put(all);
}

static void print_tables(const struct balancing *plan, const struct layout *layout)
{
    const struct model *model = layout->model;
    struct cli_table table;
    cli_table_init(&table, "HOST\t>CPU\t>MEMORY\t>DISK\t");
    for (int i = 0; i < model->host_count; i++) {
        cli_table_add(&table, "%s", model->hosts[i].name);
        for (int resource = 0; resource < MODEL_RESOURCES; resource++)
            cli_table_add(&table, "%u%%", percent_of(layout, i, resource));
        cli_table_add(&table, "%s",
                      model->hosts[i].unusable != NULL ? model->hosts[i].unusable : "");
    }
    cli_table_finish(&table, stdout);
    for (size_t i = 0; i < plan->inventory->immobile.count; i++)
        tool_say("%s has a device that rules out live migration, and stays where it is.",
                 basename(plan->inventory->immobile.each[i]));
    (void)puts(plan->count > 0 ? ""
                               : "\nNo migration is proposed. VMs that started or moved in the "
                                 "last 10 minutes count only with --include-recent.");
    if (plan->count == 0)
        return;
    cli_table_init(&table, "VM\tFROM\tTO\tREASON");
    for (const struct rebalance_move *move = plan->moves; move < plan->moves + plan->count;
         move++) {
        TEXT(reason, REASON_BYTES);
        describe(model, move, &reason);
        cli_table_add(&table, "%s", model->vms[move->vm].name);
        cli_table_add(&table, "%s", model->hosts[move->from].name);
        cli_table_add(&table, "%s", model->hosts[move->to].name);
        cli_table_add(&table, "%s", reason.bytes);
    }
    cli_table_finish(&table, stdout);
}

// --- the subcommand ------------------------------------------------------------------------------

static int print_and_apply(struct balancing *plan, const struct tool_options *options)
{
    struct layout layout;
    struct stop_request stop;
    const struct migration migration = tool_migration(options, &stop);
    TEXT(why, TOOL_POWER_WHY_BYTES);
    layout_init(&layout, &plan->inventory->model);
    (options->json ? print_json : print_tables)(plan, &layout);
    layout_deinit(&layout);
    if (!plan->will_apply)
        return TOOL_EXIT_OK;
    stop_request_init(&stop);
    return tool_conclude(balancing_apply(plan, &migration, &why), CODE_HA, &why);
}

static int run_rebalance(const struct cli_call *call)
{
    struct balancing plan = {.will_apply = cli_has(call, "apply")};
    struct tool_options options;
    TEXT(why, TOOL_POWER_WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (!parse(call, &plan, &why))
        return tool_refuse("%s", why.bytes);
    status = TOOL_EXIT_OK;
    if (balancing_plan(&plan, &why))
        status = print_and_apply(&plan, &options);
    else if (why.code == CODE_BUSY) // the timer may be enabled on every host
        tool_fail(CODE_BUSY, "another `lunvm rebalance --apply` is running; nothing was done");
    else
        status = tool_fail_why(CODE_HA, &why);
    balancing_end(&plan);
    return status;
}

static const struct cli_option rebalance_options[] = {
    {.name = "apply", .help = "Make the migrations"},
    {.name = "measure", .value = "TIME", .help = "How long to measure the load (default: 5s)"},
    {.name = "threshold",
     .value = "PERCENT",
     .help = "Move a VM only to a host that uses so many points less, 5 to 100 (default: 20)"},
    {.name = "max-moves", .value = "N", .help = "Propose at most N migrations (default: 8)"},
    {.name = "disk-bandwidth",
     .value = "RATE",
     .help = "The disk traffic that counts as 100% of a host (default: 1G)"},
    {.name = "include-recent",
     .help = "Also move VMs that started or moved in the last 10 minutes"},
    {0},
};

const struct cli_command tool_rebalance_command = {
    .name = "rebalance",
    .summary = "Propose or make live migrations that even out the hosts' load",
    .notes = "Only a host that uses at least half of its CPU, memory or disk bandwidth gives VMs "
             "away. Placement rules are kept. lunvm-rebalance.timer runs this every five minutes.",
    .examples = "lunvm rebalance\n"
                "lunvm rebalance --apply --measure 1min\n",
    .options = {rebalance_options, tool_copy_options, tool_migration_options, cli_json_options},
    .run = run_rebalance,
};
