// SPDX-License-Identifier: Apache-2.0
// lunfs stats: the counters of all nodes, or their last hour.
#include <math.h>
#include <time.h>

#include "base/cli/table.h"
#include "base/escape.h"
#include "base/histogram.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/top/answers.h"
#include "fs/tool/top/units.h"

// Places in the arrays that the question "history" is answered with.
enum { SAMPLE_TIME, SAMPLE_SPAN, SAMPLE_LOCK_WAITS, SAMPLE_LOCK_WAIT_US, SAMPLE_FIRST_LUN };
enum { LUN_INDEX, LUN_READ, LUN_WRITE };
enum { IO_REQUESTS, IO_BYTES, IO_SUM_US, IO_P99_US };

static const char *const directions[] = {"read", "write"};

// --- JSON ----------------------------------------------------------------------------------------

static uint64_t number_at(struct json_object *array, size_t index)
{
    return json_object_get_uint64(json_at(array, index));
}

// 0 if `divisor` is.
static void add_ratio(struct json_object *object, const char *name, double value, uint64_t divisor)
{
    double ratio = divisor > 0 ? value / (double)divisor : 0;
    TEXT(digits, 32);
    text_add(&digits, "%.1f", ratio);
    json_object_object_add(object, name, json_object_new_double_s(ratio, digits.bytes));
}

static struct json_object *rate_of(struct json_object *io, uint64_t span_ms)
{
    struct json_object *rate = json_object_new_object();
    add_ratio(rate, "requests_per_s", 1000.0 * (double)number_at(io, IO_REQUESTS), span_ms);
    add_ratio(rate, "bytes_per_s", 1000.0 * (double)number_at(io, IO_BYTES), span_ms);
    add_ratio(rate, "latency_us", (double)number_at(io, IO_SUM_US), number_at(io, IO_REQUESTS));
    json_add_number(rate, "latency_p99_us", number_at(io, IO_P99_US));
    return rate;
}

static struct json_object *point_of(struct json_object *sample, struct json_object *devices)
{
    struct json_object *point = json_object_new_object(), *luns = json_object_new_array();
    uint64_t span_ms = number_at(sample, SAMPLE_SPAN), waits = number_at(sample, SAMPLE_LOCK_WAITS);
    json_add_number(point, "time_ms", number_at(sample, SAMPLE_TIME));
    for (size_t i = SAMPLE_FIRST_LUN; i < json_length(sample); i++) {
        struct json_object *counted = json_at(sample, i), *lun = json_object_new_object();
        const char *device =
            json_object_get_string(json_at(devices, number_at(counted, LUN_INDEX)));
        json_add_number(lun, "index", number_at(counted, LUN_INDEX));
        json_add_text(lun, "device", device != NULL ? device : "");
        json_object_object_add(lun, "read", rate_of(json_at(counted, LUN_READ), span_ms));
        json_object_object_add(lun, "write", rate_of(json_at(counted, LUN_WRITE), span_ms));
        json_object_array_add(luns, lun);
    }
    json_object_object_add(point, "luns", luns);
    add_ratio(point, "lock_waits_per_s", 1000.0 * (double)waits, span_ms);
    add_ratio(point, "lock_wait_us", (double)number_at(sample, SAMPLE_LOCK_WAIT_US), waits);
    return point;
}

// Empty for a node that has not answered.
static struct json_object *history_of(struct json_object *answer)
{
    struct json_object *samples = json_object_object_get(answer, "samples");
    struct json_object *history = json_object_new_array();
    for (size_t i = 0; i < json_length(samples); i++)
        json_object_array_add(
            history, point_of(json_at(samples, i), json_object_object_get(answer, "devices")));
    return history;
}

static void reshape(struct json_object *result, bool is_history)
{
    struct json_object *nodes = json_object_object_get(result, "nodes"),
                       *bounds = json_object_new_array();
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++)
        json_object_array_add(bounds, json_object_new_uint64(histogram_bounds_ns[i] / 1000));
    json_object_object_add(result, "latency_bounds_us", bounds);
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct json_object *node = json_at(nodes, i),
                           *answer = json_object_object_get(node, "answer");
        json_object_object_add(node, is_history ? "history" : "stats",
                               is_history ? history_of(answer) : json_object_get(answer));
        json_object_object_del(node, "answer");
    }
}

// --- tables --------------------------------------------------------------------------------------

static void add_figure(struct cli_table *table, void (*add)(struct text *, double), double value)
{
    TEXT(cell, 32);
    add(&cell, value);
    cli_table_add(table, "%s", cell.bytes);
}

static void add_totals(struct cli_table *table, struct json_object *node)
{
    struct json_object *stats = json_object_object_get(node, "stats"),
                       *luns = json_object_object_get(stats, "luns");
    for (size_t i = 0; i < json_length(luns); i++) {
        struct json_object *lun = json_at(luns, i);
        cli_table_add(table, "%s", json_text(node, "node"));
        cli_table_add(table, "%s", json_text(lun, "index"));
        for (size_t j = 0; j < 2; j++) {
            struct io_delta total = {0};
            io_delta_add(&total, NULL, json_object_object_get(lun, directions[j]));
            add_figure(table, units_add_count, (double)total.requests);
            add_figure(table, units_add_bytes, (double)total.bytes);
            add_figure(table, units_add_time, io_delta_mean_us(&total));
            add_figure(table, units_add_time,
                       io_delta_p99_us(&total, json_object_object_get(stats, "latency_bounds_us")));
        }
        cli_table_add(table, "%s", json_text(lun, "errors"));
    }
}

static double real_of(struct json_object *object, const char *name)
{
    return json_object_get_double(json_object_object_get(object, name));
}

static void add_point(struct cli_table *table, const char *node, struct json_object *point)
{
    struct json_object *luns = json_object_object_get(point, "luns");
    time_t seconds = (time_t)(json_number(point, "time_ms") / 1000);
    struct tm local = {0};
    localtime_r(&seconds, &local);
    for (size_t i = 0; i < json_length(luns); i++) {
        cli_table_add(table, "%s", node);
        cli_table_add(table, "%02d:%02d:%02d", local.tm_hour, local.tm_min, local.tm_sec);
        cli_table_add(table, "%s", json_text(json_at(luns, i), "index"));
        for (size_t j = 0; j < 2; j++) {
            struct json_object *rate = json_object_object_get(json_at(luns, i), directions[j]);
            bool is_idle = real_of(rate, "requests_per_s") == 0;
            add_figure(table, units_add_count, real_of(rate, "requests_per_s"));
            add_figure(table, units_add_bytes, real_of(rate, "bytes_per_s"));
            add_figure(table, units_add_time, is_idle ? NAN : real_of(rate, "latency_us"));
        }
        add_figure(table, units_add_count, real_of(point, "lock_waits_per_s"));
    }
}

static void print_nodes(struct json_object *nodes, bool is_history)
{
    struct cli_table table;
    cli_table_init(&table, is_history ? "node\ttime\t>LUN\t>reads/s\t>bytes/s\t>mean\t>writes/s\t"
                                        ">bytes/s\t>mean\t>lock waits/s"
                                      : "node\t>LUN\t>reads\t>bytes\t>mean\t>p99\t>writes\t>bytes\t"
                                        ">mean\t>p99\t>errors");
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct json_object *node = json_at(nodes, i),
                           *history = json_object_object_get(node, "history");
        add_totals(&table, node);
        for (size_t j = 0; j < json_length(history); j++)
            add_point(&table, json_text(node, "node"), json_at(history, j));
    }
    cli_table_finish(&table, stdout);
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct json_object *node = json_at(nodes, i);
        if (json_object_object_get(node, "problem") != NULL)
            escape_printf("%s (%s): %s\n", json_text(node, "node"), json_text(node, "state"),
                          json_text(node, "problem"));
    }
}

static int run_stats(const struct cli_call *call)
{
    struct tool_target target;
    bool is_history = cli_has(call, "history");
    TEXT(why, 1024);
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s is not mounted on this node; only a mounted volume has statistics",
                         target.name);
    struct json_object *result = answers_ask(target.socket, is_history ? "history" : "stats", &why);
    if (result == NULL)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", target.name, why.bytes);
    reshape(result, is_history);
    if (cli_has(call, "json"))
        return tool_print_json(result);
    print_nodes(json_object_object_get(result, "nodes"), is_history);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_stats_command = {
    .name = "stats",
    .operands = "MOUNT",
    .summary = "Show the I/O statistics of all nodes",
    .examples = "lunfs stats /vm\n"
                "lunfs stats /vm --history --json\n",
    .options = {CLI_OPTIONS({.name = "history",
                             .help = "Show the last hour in steps of 10 s instead of the totals"}),
                cli_json_options},
    .run = run_stats,
};
