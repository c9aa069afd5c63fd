// SPDX-License-Identifier: Apache-2.0
// lunfs top: its options, and the choice between the screen and batch mode.
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/top/top_batch.h"
#include "fs/tool/top/top_sample.h"
#include "fs/tool/top/top_screen.h"
#include "fs/tool/top/top_state.h"

// In the singular, too.
static bool take_view(const char *name, struct top_state *state, struct text *why)
{
    for (unsigned view = 0; view < TOP_VIEW_COUNT; view++) {
        const char *known = top_views[view].name;
        if (strlen(name) + 1 >= strlen(known) && strncasecmp(name, known, strlen(name)) == 0) {
            state->view = (enum top_view_id)view;
            return true;
        }
    }
    text_add(why, "unknown view '%.40s': use hosts, luns, vms, disks or locks", name);
    return false;
}

static bool take_sort(const char *name, struct top_state *state, struct text *why)
{
    const struct top_view *view = &top_views[state->view];
    if (top_view_find_column(view, name, &state->orders[state->view].column))
        return true;
    text_add(why, "the view %s has no column '%.40s': use", view->name, name);
    for (const struct top_column *column = view->columns; column->key != NULL; column++)
        text_add(why, "%s %s", column == view->columns ? "" : ",", column->title);
    return false;
}

static bool take_options(const struct cli_call *call, struct top_state *state, uint64_t *count,
                         struct text *why)
{
    static const struct value_rule interval_rule = {.name = "interval",
                                                    .example = "2s",
                                                    .min = TOP_INTERVAL_MS_MIN,
                                                    .max = TOP_INTERVAL_MS_MAX};
    static const struct value_rule count_rule = {.name = "count", .example = "10", .min = 1};
    const char *filter = cli_has(call, "filter") ? cli_value(call, "filter") : "";
    if ((cli_has(call, "view") && !take_view(cli_value(call, "view"), state, why)) ||
        (cli_has(call, "sort") && !take_sort(cli_value(call, "sort"), state, why)) ||
        (cli_has(call, "interval") &&
         !value_parse_duration(cli_value(call, "interval"), &interval_rule, &state->interval_ms,
                               why)) ||
        (cli_has(call, "count") &&
         !value_parse_number(cli_value(call, "count"), &count_rule, count, why)))
        return false;
    state->orders[state->view].is_reversed = cli_has(call, "reverse");
    text_copy(state->filter, sizeof(state->filter), filter);
    if (strlen(filter) >= sizeof(state->filter))
        text_add(why, "the filter is too long: the limit is %d bytes", TOP_FILTER_BYTES - 1);
    else if (cli_has(call, "csv") && cli_has(call, "json"))
        text_add(why, "--csv and --json cannot be combined");
    return why->length == 0;
}

static bool find_mount(const struct cli_call *call, struct tool_target *target, struct text *why)
{
    return call->operand_count > 0 ? tool_target_of_file(call->operands[0], target, why)
                                   : tool_target_only(target, why);
}

// Takes over `sampler`.
static int show(const struct cli_call *call, struct top_state *state, struct top_sampler *sampler,
                uint64_t count)
{
    enum top_format format = cli_has(call, "json")  ? TOP_FORMAT_JSON
                             : cli_has(call, "csv") ? TOP_FORMAT_CSV
                                                    : TOP_FORMAT_TABLE;
    bool is_batch = cli_has(call, "batch") || count > 0 || format != TOP_FORMAT_TABLE ||
                    !isatty(STDOUT_FILENO) || !isatty(STDIN_FILENO);
    int exit_code;
    top_state_add_sample(state, top_sample_take(sampler));
    if (json_object_object_get(state->now, "error") != NULL)
        exit_code =
            tool_fail(TOOL_EXIT_FAILURE, "%s: %s", state->mount, json_text(state->now, "error"));
    else if (!is_batch && top_screen_run(state, sampler))
        return TOOL_EXIT_OK;
    else
        exit_code = top_batch_run(state, sampler, format, count);
    top_sampler_deinit(sampler);
    free(sampler);
    return exit_code;
}

static int run_top(const struct cli_call *call)
{
    struct tool_target target;
    struct top_state state;
    uint64_t count = 0;
    TEXT(why, 1024);
    top_state_init(&state, target.name);
    if (!take_options(call, &state, &count, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (!find_mount(call, &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    setlocale(LC_CTYPE, ""); // not LC_NUMERIC: scripts read the figures
    struct top_sampler *sampler = memory_new(sizeof(*sampler));
    sampler->target = target;
    int exit_code = show(call, &state, sampler, count);
    top_state_deinit(&state);
    return exit_code;
}

static const struct cli_option top_options[] = {
    {.name = "view",
     .value = "hosts|luns|vms|disks|locks",
     .help = "What to show (default: hosts)"},
    {.name = "sort",
     .value = "COLUMN",
     .help = "Sort by this column, named by its title or as in the JSON output",
     .details = "Names ascend and figures descend."},
    {.name = "reverse", .help = "Sort the other way round"},
    {.name = "filter",
     .value = "WORDS",
     .help = "Show only rows that contain all of these words",
     .details = "Letter case is ignored, and figures are not searched."},
    {.name = "interval",
     .letters = "d",
     .value = "TIME",
     .help = "Time between updates, 200ms to 1h (default: 2s)"},
    {.name = "batch",
     .letters = "b",
     .help = "Print a report after each interval instead of using the screen",
     .details = "This is implied by --count, --csv and --json, if standard input or output is not "
                "a terminal, and if the terminal cannot move its cursor."},
    {.name = "count", .letters = "n", .value = "N", .help = "Exit after N reports"},
    {.name = "csv", .help = "Print the rows as CSV, with one header line"},
    {.name = "json", .help = "Print each report as one line of JSON"},
    {0},
};

const struct cli_command tool_top_command = {
    .name = "top",
    .operands = "[MOUNT]",
    .summary = "Watch the hosts, LUNs, VMs, disks and locks of the cluster",
    .notes = "MOUNT may be omitted if one volume is mounted. Press ? for the keys and columns.",
    .examples = "lunfs top\n"
                "lunfs top /vm --view vms --sort lat\n"
                "lunfs top /vm --view disks --csv --interval 10s --count 360\n",
    .options = {top_options},
    .run = run_top,
};
