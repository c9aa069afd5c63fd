// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/plan/plan_status.h"

#include <inttypes.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/manage/plan/divergence.h"
#include "hypervisor/manage/plan/failover.h"
#include "hypervisor/manage/plan/rehearsal.h"
#include "hypervisor/manage/plan/remote.h"
#include "hypervisor/tool/tool.h"

static void print_line(const char *sentence)
{
    escape_printf("%s\n", sentence);
}

// --- list and show -------------------------------------------------------------------------------

static struct json_object *describe_plan(const struct site *site)
{
    struct json_object *row = json_object_new_object();
    char test[PATH_MAX];
    size_t vms = 0;
    for (size_t i = 0; i < site->plan->member_count; i++)
        vms += site->plan->members[i].is_vm;
    json_add_text(row, "name", site->name);
    json_add_text(row, "site", plan_side_names[site->side]);
    json_add_number(row, "vm_count", vms);
    json_add_number(row, "directory_count", site->plan->member_count - vms);
    json_add_text(row, "test", rehearsal_find(site, test) ? test : NULL);
    return row;
}

static void print_plans(struct json_object *rows)
{
    static const char *const columns[] = {"name", "site", "vm_count", "directory_count"};
    struct cli_table table;
    cli_table_init(&table, "NAME\tTHIS SITE\t>VMS\t>DIRECTORIES");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        for (size_t k = 0; k < sizeof(columns) / sizeof(columns[0]); k++)
            cli_table_add(&table, "%s", json_text(json_object_array_get_idx(rows, i), columns[k]));
    }
    cli_table_finish(&table, stdout);
}

int plan_print_list(const struct cli_call *call)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    TEXT(problem, PLAN_WHY_BYTES);
    int status = site_list(&names, &problem) ? TOOL_EXIT_OK : tool_fail_why(CODE_PLAN, &problem);
    for (size_t i = 0; i < names.count; i++) {
        CLEANUP_SITE struct site site;
        TEXT(why, PLAN_WHY_BYTES);
        site_init(&site, names.each[i], print_line);
        if (site_read(&site, &why))
            json_object_array_add(rows, describe_plan(&site));
        else
            status = tool_fail_why(CODE_PLAN, &why);
    }
    if (cli_has(call, "json"))
        cli_json_print(rows);
    else
        print_plans(rows);
    return status;
}

int plan_print_file(const struct cli_call *call)
{
    CLEANUP_SITE struct site site;
    TEXT(why, PLAN_WHY_BYTES);
    site_init(&site, call->operands[0], print_line);
    if (!site_read(&site, &why))
        return tool_fail_why(CODE_PLAN, &why);
    cli_json_print(site.plan->json);
    return TOOL_EXIT_OK;
}

// --- status --------------------------------------------------------------------------------------

static void add_copy_cell(struct cli_table *table, struct json_object *copy)
{
    const char *node = json_text(copy, "node");
    if (copy == NULL)
        cli_table_add(table, "unknown");
    else if (node[0] != '\0')
        cli_table_add(table, "%s, running on %s", json_text(copy, "role"), node);
    else if (copy_has_role(copy, "replica") && json_text(copy, "state")[0] != '\0')
        cli_table_add(table, "replica, %s s old", json_text(copy, "age_seconds"));
    else
        cli_table_add(table, "%s", json_text(copy, "role"));
}

static struct json_object *element(struct json_object *report, size_t index)
{
    return report != NULL ? json_object_array_get_idx(report, index) : NULL;
}

static void print_members(const struct site *site, struct json_object *const reports[PLAN_SIDES])
{
    struct cli_table table;
    cli_table_init(&table, site->side == PLAN_PROTECTED
                               ? "GROUP\tNAME\tPROTECTED SITE (HERE)\tRECOVERY SITE"
                               : "GROUP\tNAME\tPROTECTED SITE\tRECOVERY SITE (HERE)");
    for (size_t i = 0; i < site->plan->member_count; i++) {
        cli_table_add(&table, "%s", json_text(element(reports[site->side], i), "group"));
        cli_table_add(&table, "%s", site->plan->members[i].name);
        for (int side = 0; side < PLAN_SIDES; side++)
            add_copy_cell(&table, element(reports[side], i));
    }
    cli_table_finish(&table, stdout);
    for (size_t i = 0; i < site->plan->member_count * PLAN_SIDES; i++) {
        struct json_object *copy = element(reports[i % PLAN_SIDES], i / PLAN_SIDES);
        const char *error = json_text(copy, "error"), *side = plan_side_names[i % PLAN_SIDES];
        if (json_string(copy, "conflict") != NULL)
            site_say(site, "warning: at the %s site, %s", side, json_text(copy, "conflict"));
        else if (json_string(copy, "moved_to") != NULL)
            site_say(site, "%s is now %s at the %s site", site->plan->members[i / PLAN_SIDES].name,
                     json_text(copy, "moved_to"), side);
        if (error[0] != '\0')
            site_say(site, "%s: the last transfer from the %s site failed: %s",
                     site->plan->members[i / PLAN_SIDES].name, side, error);
    }
}

static void print_status_json(const struct site *site,
                              struct json_object *const reports[PLAN_SIDES], const char *problem)
{
    CLEANUP_JSON struct json_object *status = describe_plan(site);
    bool has_diverged = false;
    for (size_t i = 0; i < site->plan->member_count; i++)
        has_diverged |= divergence_exists(element(reports[0], i), element(reports[1], i));
    json_add_flag(status, "diverged", has_diverged);
    json_add_text(status, "problem", problem[0] != '\0' ? problem : NULL);
    for (int side = 0; side < PLAN_SIDES; side++)
        json_object_object_add(status, plan_side_names[side], json_object_get(reports[side]));
    cli_json_print(status);
}

int plan_print_status(const struct cli_call *call)
{
    CLEANUP_SITE struct site site;
    struct json_object *reports[PLAN_SIDES];
    char test[PATH_MAX];
    TEXT(why, PLAN_WHY_BYTES);
    site_init(&site, call->operands[0], print_line);
    CLEANUP_JSON struct json_object *own =
        site_load(&site, &why) ? copies_report(&site, &why) : NULL;
    if (own == NULL)
        return tool_fail_why(CODE_PLAN, &why);
    CLEANUP_JSON struct json_object *other =
        cli_has(call, "local") ? NULL : remote_report(&site, own, &why);
    reports[site.side] = own;
    reports[plan_other_side(site.side)] = other;
    if (cli_has(call, "json")) {
        print_status_json(&site, reports, why.bytes);
        return TOOL_EXIT_OK;
    }
    print_members(&site, reports);
    if (other != NULL)
        failover_tell_divergence(&site, own, other);
    if (why.length > 0)
        print_line(why.bytes);
    if (rehearsal_find(&site, test))
        site_say(&site, "the clones of a test are in %s; `lunvm plan cleanup %s` removes them",
                 test, site.name);
    return TOOL_EXIT_OK;
}
