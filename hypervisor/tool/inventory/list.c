// SPDX-License-Identifier: Apache-2.0
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/manage/cluster/parallel_map.h"
#include "hypervisor/manage/cluster/vm_state.h"
#include "hypervisor/manage/cluster/vm_survey.h"
#include "hypervisor/manage/ha/troubled_list.h"
#include "hypervisor/tool/inventory/vm_row.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_glance.h"

// --- what their keepers say ----------------------------------------------------------------------

static int64_t sum(struct json_object *usage, const char *name)
{
    struct json_object *disks = json_object_object_get(usage, "disks");
    int64_t all = 0;
    for (size_t i = 0; i < json_length(disks); i++)
        all += json_signed(json_object_array_get_idx(disks, i), name);
    return all;
}

// The sum falls when a disk is detached between the answers.
static uint64_t rate(struct json_object *before, struct json_object *now, const char *name,
                     double seconds)
{
    int64_t bytes = sum(now, name) - sum(before, name);
    return bytes > 0 ? (uint64_t)((double)bytes / seconds) : 0;
}

// Between two answers to query-usage.
static void add_rates(struct json_object *row, struct json_object *before, struct json_object *now)
{
    int64_t passed_ns = json_signed(now, "clock_ns") - json_signed(before, "clock_ns");
    int64_t cpu_ns = json_signed(now, "cpu_ns") - json_signed(before, "cpu_ns");
    double seconds = (double)passed_ns / 1e9;
    if (passed_ns <= 0 || cpu_ns < 0)
        return; // it has begun again meanwhile
    json_add_number(row, "cpu_percent", 100 * cpu_ns / passed_ns);
    json_add_number(row, "resident_bytes", json_signed(now, "memory_bytes"));
    json_add_number(row, "read_bytes_per_s", rate(before, now, "read_bytes", seconds));
    json_add_number(row, "write_bytes_per_s", rate(before, now, "write_bytes", seconds));
}

struct usage_question {
    struct json_object *rows, *survey;
};

static struct json_object *ask_usage(struct json_object *row, struct json_object *survey)
{
    static struct vm vm;
    TEXT(ignored, 1); // the row has no usage then
    if (!vm_load(&vm, json_text_or(row, "directory", NULL), &ignored))
        return NULL;
    const char *host = json_text_or(row, "node", NULL);
    struct json_object *answer = vm_state_ask(survey, &vm, host, "query-usage");
    vm_unload(&vm);
    return answer;
}

static struct json_object *ask_usage_part(const void *context, size_t first, size_t end)
{
    const struct usage_question *question = context;
    struct json_object *answers = json_object_new_array();
    for (size_t i = first; i < end; i++)
        json_object_array_add(
            answers, ask_usage(json_object_array_get_idx(question->rows, i), question->survey));
    return answers;
}

// For each row of `running` the answer to query-usage, or null.
static struct json_object *sample(struct json_object *running)
{
    size_t count = json_object_array_length(running);
    struct usage_question question = {
        running, count >= SURVEY_FROM_VMS ? vm_survey_take("query-usage") : NULL};
    struct json_object *answers = parallel_map(ask_usage_part, &question, count);
    json_object_put(question.survey);
    return answers;
}

// All of them have the same second.
static void measure(struct json_object *rows)
{
    struct json_object *running = json_object_new_array();
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        if (json_object_object_get(row, "node") != NULL)
            json_object_array_add(running, json_object_get(row));
    }
    size_t count = json_object_array_length(running);
    struct json_object *earlier = sample(running);
    if (count > 0)
        sleep(1);
    struct json_object *later = sample(running);
    for (size_t i = 0; i < count; i++) {
        struct json_object *before = json_object_array_get_idx(earlier, i),
                           *now = json_object_array_get_idx(later, i);
        if (before != NULL && now != NULL)
            add_rates(json_object_array_get_idx(running, i), before, now);
    }
    json_object_put(later);
    json_object_put(earlier);
    json_object_put(running);
}

// --- rows ----------------------------------------------------------------------------------------

static struct json_object *describe(const void *directory)
{
    struct vm_glance glance = {.folder = ""};
    struct json_object *row = vm_row_describe(directory, NULL, &glance);
    vm_glance_end(&glance);
    return row;
}

static struct json_object *describe_unknown(const char *directory, const char *reason)
{
    struct json_object *row = json_object_new_object();
    json_add_text(row, "name", strrchr(directory, '/') + 1);
    json_add_text(row, "directory", directory);
    json_add_text(row, "node", NULL);
    json_add_text(row, "state", "unknown");
    json_add_text(row, "status", "unknown");
    json_add_text(row, "reason", reason);
    return row;
}

struct listing {
    const struct paths *directories;
    struct json_object *survey;
};

static struct json_object *describe_part(const void *context, size_t first, size_t end)
{
    const struct listing *listing = context;
    struct json_object *rows = json_object_new_array();
    struct vm_glance glance = {.folder = ""};
    for (size_t i = first; i < end; i++)
        json_object_array_add(
            rows, vm_row_describe(listing->directories->each[i], listing->survey, &glance));
    vm_glance_end(&glance);
    return rows;
}

// The rows, or an object with the members "error" and "code".
static struct json_object *describe_folder(const void *folder)
{
    CLEANUP_PATHS struct paths machines = {.count = 0};
    TEXT(why, PATH_MAX + 200);
    if (!vm_names_list(folder, &machines, &why)) {
        struct json_object *failure = json_object_new_object();
        json_add_text(failure, "error", why.bytes);
        json_add_signed(failure, "code", why.code);
        return failure;
    }
    struct listing listing = {
        &machines, machines.count >= SURVEY_FROM_VMS ? vm_survey_take("query-status") : NULL};
    struct json_object *rows = parallel_map(describe_part, &listing, machines.count);
    json_object_put(listing.survey);
    return rows;
}

// NULL with a sentence in `why`. If some VMs are unknown, `why` has the cause too.
static struct json_object *describe_all(const char *folder, struct text *why)
{
    struct json_object *rows = troubled_list_try(describe_folder, folder, why), *error;
    if (rows == NULL)
        return troubled_list(folder, why->bytes, describe, describe_unknown);
    if (!json_object_object_get_ex(rows, "error", &error))
        return rows;
    text_fail(why, (int)json_signed(rows, "code"), "%s", json_object_get_string(error));
    json_object_put(rows);
    return NULL;
}

// --- the table -----------------------------------------------------------------------------------

static void add_text_cell(struct cli_table *table, struct json_object *row, const char *name,
                          const char *suffix)
{
    const char *text = json_text_or(row, name, NULL);
    cli_table_add(table, "%s%s", text != NULL ? text : "-", text != NULL ? suffix : "");
}

static void add_size_cell(struct cli_table *table, struct json_object *row, const char *name)
{
    if (json_object_object_get(row, name) != NULL)
        cli_table_add_size(table, (uint64_t)json_signed(row, name));
    else
        cli_table_add(table, "-");
}

static void add_list_cell(struct cli_table *table, struct json_object *row, const char *name)
{
    struct json_object *list = json_object_object_get(row, name);
    TEXT(all, 400);
    for (size_t i = 0; i < json_length(list); i++)
        text_add(&all, "%s%s", i > 0 ? " " : "",
                 json_object_get_string(json_object_array_get_idx(list, i)));
    cli_table_add(table, "%s", all.length > 0 ? all.bytes : "-");
}

static const char *problem_member(struct json_object *row)
{
    return json_object_object_get(row, "problem") != NULL ? "problem" : "reason";
}

static bool has_problem(struct json_object *rows)
{
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        if (json_object_object_get(row, problem_member(row)) != NULL)
            return true;
    }
    return false;
}

static bool has_other_engine(struct json_object *rows)
{
    for (size_t i = 0; i < json_length(rows); i++) {
        if (json_text_or(json_at(rows, i), "engine", NULL) != NULL)
            return true;
    }
    return false;
}

static void add_engine_cell(struct cli_table *table, struct json_object *row)
{
    bool is_known = json_number(row, "vcpus") > 0;
    cli_table_add(table, "%s",
                  json_text_or(row, "engine", is_known ? engine_default()->name : "-"));
}

static bool has_pending(struct json_object *rows)
{
    for (size_t i = 0; i < json_length(rows); i++) {
        if (json_count(json_at(rows, i), "pending_settings") > 0)
            return true;
    }
    return false;
}

static void print_table(struct json_object *rows, bool shows_rates, bool shows_networks)
{
    struct cli_table table;
    bool shows_problems = has_problem(rows), shows_engines = has_other_engine(rows);
    bool shows_pending = has_pending(rows);
    TEXT(titles, 120);
    text_add(&titles, "NAME\tNODE\tSTATE\t>MEMORY\t>VCPUS%s%s%s%s%s",
             shows_rates ? "\t>CPU\t>READ/s\t>WRITE/s" : "", shows_engines ? "\tENGINE" : "",
             shows_networks ? "\tNETWORKS" : "", shows_pending ? "\tPENDING" : "",
             shows_problems ? "\tPROBLEM" : "");
    cli_table_init(&table, titles.bytes);
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        add_text_cell(&table, row, "name", "");
        add_text_cell(&table, row, "node", "");
        if (json_flag(row, "template"))
            cli_table_add(&table, "template");
        else
            add_text_cell(&table, row, "status", "");
        add_size_cell(&table, row, "memory_bytes");
        add_text_cell(&table, row, "vcpus", "");
        if (shows_rates) {
            add_text_cell(&table, row, "cpu_percent", "%");
            add_size_cell(&table, row, "read_bytes_per_s");
            add_size_cell(&table, row, "write_bytes_per_s");
        }
        if (shows_engines)
            add_engine_cell(&table, row);
        if (shows_networks)
            add_list_cell(&table, row, "networks");
        if (shows_pending)
            add_list_cell(&table, row, "pending_settings");
        if (shows_problems)
            add_text_cell(&table, row, problem_member(row), "");
    }
    cli_table_finish(&table, stdout);
}

// Only the table has them: programs take each row of the JSON for a VM that they can act on.
static void add_replicas(struct json_object *rows, const char *folder)
{
    CLEANUP_PATHS struct paths replicas = {.count = 0};
    vm_names_list_replicas(folder, &replicas);
    for (size_t i = 0; i < replicas.count; i++) {
        struct json_object *row = describe_unknown(replicas.each[i], NULL);
        json_add_text(row, "status", "replica");
        json_object_array_add(rows, row);
    }
}

static int run_list(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, PATH_MAX + 400);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    struct json_object *rows = describe_all(options.target, &why);
    if (rows == NULL)
        return tool_fail_why(CODE_FAILED, &why);
    bool has_rates = !cli_has(call, "no-rates") && why.length == 0; // measuring could hang
    if (has_rates)
        measure(rows);
    if (!options.json && why.length == 0)
        add_replicas(rows, options.target);
    if (options.json)
        cli_json_print(rows);
    else
        print_table(rows, has_rates, cli_has(call, "networks"));
    json_object_put(rows);
    return TOOL_EXIT_OK;
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option list_options[] = {
    {.name = "no-rates", .help = "Do not spend a second measuring CPU and disk usage"},
    {.name = "networks", .help = "Add a column with the bridge or tap device of each NIC"},
    {0},
};

const struct cli_command tool_list_command = {
    .name = "list",
    .operands = "[DIRECTORY]",
    .summary = "List the VMs of all volumes, or those in a directory",
    .examples = "lunvm list\n",
    .options = {list_options, cli_json_options},
    .run = run_list,
};
