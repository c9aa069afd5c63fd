// SPDX-License-Identifier: Apache-2.0
// lunvm status: prints the cluster's health. It needs no helper.
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/tool/tool.h"

enum { WAIT_MS = 12000, EXIT_PROBLEMS = 4, EXIT_INCOMPLETE = 5 }; // as lunfs doctor has them
enum { WHY_BYTES = 600, TIME_BYTES = 32 };

static struct json_object *select_members(struct json_object *from, const char *const *names)
{
    struct json_object *selected = json_object_new_object();
    for (; *names != NULL; names++)
        json_object_object_add(selected, *names,
                               json_object_get(json_object_object_get(from, *names)));
    return selected;
}

// Without what only the alerts need.
static void print_json(struct json_object *report, bool has_vms)
{
    CLEANUP_JSON struct json_object *shown =
        select_members(report, (const char *const[]){"state", "complete", "age_ms", "host",
                                                     "passed", has_vms ? "vms" : NULL, NULL});
    struct json_object *conditions = json_add_array(shown, "conditions");
    for (unsigned i = 0; i < json_count(report, "conditions"); i++)
        json_object_array_add(
            conditions,
            select_members(json_element(report, "conditions", i),
                           (const char *const[]){"kind", "level", "message", "detail", "remedy",
                                                 "check", "hosts", "directory", "vm", "vm_id",
                                                 "folder", "tags", NULL}));
    cli_json_print(shown);
}

// Only the findings of `lunfs doctor` do not name their host.
static void print_condition(struct json_object *condition)
{
    escape_printf("%s: ", json_text(condition, "level"));
    for (unsigned i = 0, count = json_count(condition, "hosts");
         json_string(condition, "check") != NULL && i < count; i++)
        escape_printf("%s%s", json_object_get_string(json_element(condition, "hosts", i)),
                      i + 1 < count ? ", " : ": ");
    escape_printf("%s\n", json_text(condition, "message"));
    if (json_string(condition, "detail") != NULL)
        escape_printf("    %s\n", json_text(condition, "detail"));
    if (json_string(condition, "remedy") != NULL)
        escape_printf("    %s\n", json_text(condition, "remedy"));
}

static void add_time(struct cli_table *table, bool is_promised, time_t time)
{
    char text[TIME_BYTES];
    struct tm local;
    bool is_known = time != 0 && localtime_r(&time, &local) != NULL &&
                    strftime(text, sizeof(text), "%F %R", &local) > 0;
    cli_table_add(table, "%s", is_known ? text : is_promised ? "none yet" : "-");
}

static void print_vms(struct json_object *vms)
{
    struct cli_table table;
    cli_table_init(&table, "VM\tSTATUS\tLAST BACKUP\tLAST REPLICA");
    for (size_t i = 0; i < json_length(vms); i++) {
        struct json_object *vm = json_at(vms, i);
        cli_table_add(&table, "%s", json_text(vm, "name"));
        cli_table_add(&table, "%s", json_text(vm, "status"));
        add_time(&table, json_count(vm, "backup_jobs") > 0, json_signed(vm, "last_backup"));
        add_time(&table, json_flag(vm, "replicated"), json_signed(vm, "last_replica"));
    }
    putchar('\n');
    cli_table_finish(&table, stdout);
}

static void print(struct json_object *report, bool has_vms)
{
    const char *state = json_text(report, "state");
    escape_printf("health: %s%s (checked by %s, %llu s ago)\n",
                  strcmp(state, "ok") == 0 ? "no problems found" : state,
                  json_flag(report, "complete") ? "" : "; not everything could be checked",
                  json_text(report, "host"), json_number(report, "age_ms") / 1000);
    for (unsigned i = 0; i < json_count(report, "conditions"); i++)
        print_condition(json_element(report, "conditions", i));
    if (has_vms)
        print_vms(json_object_object_get(report, "vms"));
}

static int run_status(const struct cli_call *call)
{
    static const struct value_rule rule = {
        .name = "--max-age", .example = "30s", .max = HEALTH_STALE_MS / 2, .allows_zero = true};
    struct health_wish wish = {.wait_ms = WAIT_MS, .searches = cli_has(call, "search")};
    const char *age = cli_value(call, "max-age");
    TEXT(why, WHY_BYTES);
    if (age != NULL && !value_parse_duration(age, &rule, &wish.age_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run as root");
    CLEANUP_JSON struct json_object *report = health_gather(&wish);
    const char *state = json_text(report, "state");
    (cli_has(call, "json") ? print_json : print)(report, cli_has(call, "vms"));
    if (!cli_has(call, "check") || strcmp(state, "ok") == 0)
        return TOOL_EXIT_OK;
    return strcmp(state, "unknown") == 0 ? EXIT_INCOMPLETE : EXIT_PROBLEMS;
}

const struct cli_command tool_status_command = {
    .name = "status",
    .summary = "Show all that is wrong in the cluster",
    .notes = "The web console, the alerts and the metrics show the same list.",
    .examples = "lunvm status\n"
                "lunvm status --vms\n",
    .options = {CLI_OPTIONS(
                    {.name = "vms", .help = "Also list each VM's last backup and replica"},
                    {.name = "max-age",
                     .value = "TIME",
                     .help = "Accept results of this age, up to 1min (default: 0)"},
                    {.name = "search",
                     .help = "Also search all files, which is otherwise left to the service"},
                    {.name = "check",
                     .help = "Exit with 4 if there is a problem, or else with 5 if "
                             "something could not be checked"}),
                cli_json_options},
    .run = run_status,
};
