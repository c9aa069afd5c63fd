// SPDX-License-Identifier: Apache-2.0
// lunvm rebalance: measures, plans (hypervisor/manage/placement/rebalance.h), prints, and perhaps
// migrates.
#include "hypervisor/manage/placement/rebalance.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/tool/ha/ha_commands.h"

enum {
    MEASURE_MS = 5000,
    MEASURE_MS_MIN = 100,
    THRESHOLD = 20,
    THRESHOLD_MIN = 5,
    PERCENT = 100,
    MOVES = 8,
    MOVES_MAX = 1000,
    REASON_BYTES = 1024,
};

static const char *const resource_names[] = {
    [MODEL_CPU] = "CPU", [MODEL_MEMORY] = "memory", [MODEL_DISK] = "disk"};

struct plan {
    struct inventory_wish wish;
    uint64_t threshold, moves_max;
    struct cib cib;
    struct inventory *inventory;
    struct rebalance_move moves[MOVES_MAX];
    size_t count;
};

static bool parse(const struct cli_call *call, struct plan *plan, struct text *why)
{
    static const struct value_rule rules[] = {
        {.name = "--measure", .example = "30s", .min = MEASURE_MS_MIN, .max = HOST_MEASURE_MS_MAX},
        {.name = "--threshold", .example = "20", .min = THRESHOLD_MIN, .max = PERCENT},
        {.name = "--max-moves", .example = "4", .min = 1, .max = MOVES_MAX},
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

// Ends the plan before the first move that would break admission control.
static void keep_tolerance(struct plan *plan)
{
    struct model trial = plan->inventory->model;
    int tolerance = resources_get_tolerance(&plan->cib);
    struct layout layout;
    TEXT(ignored, 1);
    if (tolerance == 0 || !admission_check(&trial, tolerance, &ignored))
        return;
    CLEANUP_FREE struct model_vm *vms = memory_new((trial.vm_count + 1) * sizeof(*vms));
    trial.vms = memcpy(vms, trial.vms, trial.vm_count * sizeof(*vms));
    layout_init(&layout, &plan->inventory->model);
    for (size_t i = 0; i < plan->count; i++) {
        layout_move_group(&layout, plan->moves[i].vm, plan->moves[i].to);
        for (size_t vm = 0; vm < trial.vm_count; vm++)
            vms[vm].host = layout.host_of[vm];
        if (!admission_check(&trial, tolerance, &ignored))
            plan->count = i;
    }
    layout_deinit(&layout);
}

static void make_plan(struct plan *plan)
{
    struct model *model = &plan->inventory->model;
    for (int i = 0; i < model->host_count; i++) {
        if (model->hosts[i].unusable == NULL &&
            (plan->inventory->measured & model_host_bit(i)) == 0)
            model->hosts[i].unusable = "has not reported its load";
    }
    plan->count = rebalance_plan(model, (int)plan->threshold, plan->moves, plan->moves_max);
    keep_tolerance(plan);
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

static void print_json(const struct plan *plan, const struct layout *layout)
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

static void print_tables(const struct plan *plan, const struct layout *layout)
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

// Keeps the rest of the plan from choosing that move again.
static void plan_without(struct plan *plan, struct rebalance_move failed, size_t attempts)
{
    plan->inventory->model.vms[failed.vm].banned_hosts |= model_host_bit(failed.to);
    plan->moves_max -= attempts - 1;
    make_plan(plan);
}

static void note_move(struct model *model, const struct rebalance_move *move)
{
    struct layout layout;
    layout_init(&layout, model);
    layout_move_group(&layout, move->vm, move->to);
    for (size_t vm = 0; vm < model->vm_count; vm++) {
        model->vms[vm].is_fixed =
            model->vms[vm].is_fixed || model->vms[vm].host != layout.host_of[vm];
        model->vms[vm].host = layout.host_of[vm];
    }
    layout_deinit(&layout);
}

// A move is checked against the rules as they are by then. Later moves rely on earlier ones, so
// after a failure the rest is planned again.
static int apply(struct plan *plan, const struct tool_options *options)
{
    static struct vm vm;
    struct stop_request stop;
    const struct migration migration = tool_migration(options, &stop);
    int status = TOOL_EXIT_OK;
    stop_request_init(&stop);
    for (size_t i = 0; i < plan->count;) {
        const struct rebalance_move *move = &plan->moves[i++];
        TEXT(why, HA_WHY_BYTES);
        if (stop_request_has_come(&stop))
            return tool_fail(CODE_CANCELLED, "interrupted; the remaining migrations were not made");
        bool is_loaded = vm_load(&vm, plan->inventory->directories.each[move->vm], &why);
        const char *host = plan->inventory->model.hosts[move->to].name;
        int outcome =
            tool_conclude(is_loaded && migration_run(&vm, host, &migration, &why), CODE_HA, &why);
        if (is_loaded)
            vm_unload(&vm);
        if (outcome == TOOL_EXIT_OK) {
            note_move(&plan->inventory->model, move);
            continue;
        }
        status = outcome;
        plan_without(plan, *move, i);
        i = 0;
    }
    return status;
}

static int run_rebalance(const struct cli_call *call)
{
    static struct plan plan;
    struct tool_options options;
    struct layout layout;
    TEXT(why, HA_WHY_BYTES);
    TEXT(ignored, 1);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (!parse(call, &plan, &why))
        return tool_refuse("%s", why.bytes);
    STORE_LOCK(lock);
    if (cli_has(call, "apply") && !store_lock_take(&lock, STORE_LOCK_REBALANCE, &why) &&
        why.code != CODE_BUSY)
        return tool_fail_why(CODE_HA, &why);
    if (why.length > 0) { // the timer may be enabled on every host
        tool_fail(CODE_BUSY, "another `lunvm rebalance --apply` is running; nothing was done");
        return TOOL_EXIT_OK;
    }
    cib_read(&plan.cib, &ignored);
    plan.inventory = inventory_read(&plan.cib, &plan.wish, &why);
    if (plan.inventory == NULL)
        return tool_fail_why(CODE_HA, &why);
    make_plan(&plan);
    layout_init(&layout, &plan.inventory->model);
    (options.json ? print_json : print_tables)(&plan, &layout);
    layout_deinit(&layout);
    return cli_has(call, "apply") ? apply(&plan, &options) : TOOL_EXIT_OK;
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
