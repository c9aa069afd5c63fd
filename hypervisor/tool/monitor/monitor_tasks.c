// SPDX-License-Identifier: Apache-2.0
// lunvm tasks. The archives say what each host has done. A host whose archive has a running task is
// asked what has become of it.
#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/records/local_tasks.h"
#include "hypervisor/operations/recovery/recover.h"
#include "hypervisor/store/record.h"
#include "hypervisor/tool/monitor/monitor_command.h"
#include "hypervisor/tool/tool.h"

enum { TASKS_DEFAULT = 300, SENTENCE_BYTES = 600, FORMER = NODES_MAX };

// The tasks by the index of their host; FORMER has those of hosts that the cluster no longer has.
struct gathering {
    struct nodes nodes;
    struct json_object *tasks[NODES_MAX + 1];
    struct json_object *problems;
};

static void append(struct json_object *to, struct json_object *from)
{
    for (size_t i = 0; i < json_length(from); i++)
        json_object_array_add(to, json_object_get(json_at(from, i)));
}

static void read_archives(struct gathering *gathering)
{
    CLEANUP_PATHS struct paths hosts = {.count = 0};
    TEXT(ignored, 1); // the problems say what is missing
    if (!record_list(&task_records, &hosts, &ignored))
        json_append_text(
            gathering->problems,
            "this host cannot read the volume, so only its own recent tasks are shown");
    for (size_t i = 0; i < hosts.count; i++) {
        RECORD(archive);
        if (record_find(&archive, &task_records, hosts.each[i], &ignored))
            append(gathering->tasks[nodes_find_host(&gathering->nodes, hosts.each[i])],
                   json_object_object_get(archive.value, "tasks"));
        else
            json_append_text(gathering->problems, "the earlier tasks of a host cannot be read");
    }
}

static bool has_running(struct json_object *tasks)
{
    for (size_t i = 0; i < json_length(tasks); i++) {
        if (strcmp(json_text(json_at(tasks, i), "state"), "running") == 0)
            return true;
    }
    return false;
}

static void interrupt_all(struct json_object *tasks)
{
    for (size_t i = 0; i < json_length(tasks); i++)
        task_interrupt(json_at(tasks, i), "its host has left the cluster");
}

static void ask_hosts(struct gathering *gathering, uint64_t online)
{
    const struct nodes *nodes = &gathering->nodes;
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    struct json_object *answers[NODES_MAX];
    uint64_t which = UINT64_C(1) << nodes->own;
    for (unsigned i = 0; i < nodes->count; i++)
        which |= has_running(gathering->tasks[i]) ? UINT64_C(1) << i : 0;
    json_add_text(request, "what", "tasks");
    host_records_ask_each(nodes, which & online, request, answers);
    interrupt_all(gathering->tasks[FORMER]);
    for (unsigned i = 0; i < nodes->count; i++) {
        struct json_object *stored = gathering->tasks[i];
        TEXT(problem, SENTENCE_BYTES);
        text_add(&problem, "%s does not answer, so its running tasks may have ended",
                 nodes->each[i].name);
        if (answers[i] != NULL) {
            gathering->tasks[i] = tasks_merge(stored, json_object_object_get(answers[i], "tasks"));
            json_object_put(stored);
            json_object_put(answers[i]);
        } else if ((online >> i & 1) == 0) {
            interrupt_all(stored);
        } else if ((which >> i & 1) != 0) {
            json_append_text(gathering->problems, problem.bytes);
        }
    }
}

// A task that runs is shown however old it is.
static struct json_object *gather(uint64_t count)
{
    static struct gathering gathering;
    struct json_object *result = json_object_new_object();
    struct json_object *all = json_add_array(result, "tasks");
    uint64_t online = host_records_nodes(&gathering.nodes);
    gathering.problems = json_add_array(result, "problems");
    for (unsigned i = 0; i <= FORMER; i++)
        gathering.tasks[i] = json_object_new_array();
    read_archives(&gathering);
    ask_hosts(&gathering, online);
    for (unsigned i = 0; i <= FORMER; i++) {
        append(all, gathering.tasks[i]);
        json_object_put(gathering.tasks[i]);
    }
    json_object_array_sort(all, tasks_compare);
    for (size_t i = json_length(all); i-- > count;) {
        if (strcmp(json_text(json_at(all, i), "state"), "running") != 0)
            json_object_array_del_idx(all, i, 1);
    }
    recover_describe_jobs(json_add_array(result, "jobs"), gathering.problems);
    return result;
}

static void add_job(struct cli_table *table, struct json_object *job)
{
    const char *error = json_text(job, "error");
    char time[MONITOR_TIME_BYTES];
    cli_table_add(table, "%s", monitor_format_time(json_signed(job, "started_ms") / 1000, time));
    cli_table_add(table, "%s", json_text(job, "node"));
    cli_table_add(table, "-");
    cli_table_add(table, "%s", json_text(job, "state"));
    cli_table_add(table, "lunvm %s %s%s%s", json_text(job, "command"), json_text(job, "directory"),
                  *error != '\0' ? ": " : "", error);
}

static void print_table(struct json_object *result)
{
    struct cli_table table;
    cli_table_init(&table, "STARTED\tHOST\tUSER\tSTATE\tTASK");
    for (unsigned i = 0; i < json_count(result, "jobs"); i++)
        add_job(&table, json_element(result, "jobs", i));
    for (unsigned i = 0; i < json_count(result, "tasks"); i++) {
        struct json_object *task = json_element(result, "tasks", i);
        const char *error = json_text(task, "error");
        char time[MONITOR_TIME_BYTES];
        cli_table_add(&table, "%s",
                      monitor_format_time(json_signed(task, "started_ms") / 1000, time));
        cli_table_add(&table, "%s", json_text(task, "node"));
        cli_table_add(&table, "%s", json_text(task, "user"));
        cli_table_add(&table, "%s%s", json_text(task, "state"),
                      json_count(task, "warnings") > 0 ? ", with warnings" : "");
        cli_table_add(&table, "%s%s%s", json_text(task, "title"), *error != '\0' ? ": " : "",
                      error);
    }
    cli_table_finish(&table, stdout);
    for (unsigned i = 0; i < json_count(result, "problems"); i++)
        tool_warn("warning: %s", json_object_get_string(json_element(result, "problems", i)));
}

int monitor_print_tasks(const struct cli_call *call)
{
    const struct value_rule rule = {.name = "--last", .example = "50", .min = 1};
    const char *last = cli_value(call, "last");
    uint64_t count = TASKS_DEFAULT;
    TEXT(why, VALUE_WHY_BYTES);
    if (last != NULL && !value_parse_number(last, &rule, &count, &why))
        return tool_refuse("%s", why.bytes);
    CLEANUP_JSON struct json_object *result = gather(count);
    if (cli_has(call, "json"))
        cli_json_print(result);
    else
        print_table(result);
    return TOOL_EXIT_OK;
}
