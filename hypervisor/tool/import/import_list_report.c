// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/import/import_list_report.h"

#include <stdio.h>
#include <string.h>

#include "base/cli/table.h"
#include "base/escape.h"
#include "base/host/child.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/tool/import/import_options.h"
#include "hypervisor/tool/tool.h"

enum { NS_PER_MS = 1000000, MS_PER_S = 1000, MINUTE_S = 60, HOUR_S = 3600 };

static struct json_object *plan_of(const struct import_result *result)
{
    struct json_object *plan = NULL;
    json_object_object_get_ex(result->json, "plan", &plan);
    return plan;
}

static bool has_succeeded(const struct import_result *result)
{
    return result->json != NULL && json_number(result->json, "status") == TOOL_EXIT_OK;
}

// A VM that was imported and then failed to start has the state "imported", and an error.
static const char *state_of(const struct import_result *result)
{
    return result->json == NULL ? "skipped" : json_text_or(result->json, "state", "failed");
}

static const char *text_at(struct json_object *object, const char *name, size_t index)
{
    const char *text = json_object_get_string(json_element(object, name, index));
    return text != NULL ? text : "";
}

void import_result_take(struct import_result *result, const struct child *child)
{
    TEXT(why, 2048);
    struct json_object *json = result->error == 0 ? child_read_json(child->output) : NULL;
    if (json_object_is_type(json, json_type_object) &&
        json_signed(json, "status") == child->status) {
        result->json = json;
        return;
    }
    json_object_put(json);
    if (result->error < 0)
        text_add(&why, "cannot start its import: %s", strerror(-result->error));
    else if (child->signal != 0)
        text_add(&why, "its import was ended by a signal: %s", strsignal(child->signal));
    else if (!child_add_errors(child, "lunvm: ", &why))
        text_add(&why, "its import has given no result");
    result->json = json_object_new_object();
    json_add_number(result->json, "status",
                    child->status == TOOL_EXIT_USAGE ? TOOL_EXIT_USAGE : TOOL_EXIT_FAILURE);
    json_add_array(result->json, "notes");
    json_append_text(json_add_array(result->json, "errors"), why.bytes);
}

void import_result_announce(const struct import_result *result, size_t number, size_t count)
{
    struct json_object *plan = plan_of(result);
    escape_fprintf(stderr, "[%zu/%zu] %s: %s\n", number, count, result->entry->words.each[0],
                   state_of(result));
    for (unsigned i = 0; i < json_count(plan, "not_carried_over"); i++)
        escape_fprintf(stderr, "    Not carried over: %s\n", text_at(plan, "not_carried_over", i));
    for (unsigned k = 0; k < json_count(result->json, "plans"); k++) {
        plan = json_element(result->json, "plans", k);
        for (unsigned i = 0; i < json_count(plan, "not_carried_over"); i++)
            escape_fprintf(stderr, "    Not carried over for %s: %s\n", json_text(plan, "name"),
                           text_at(plan, "not_carried_over", i));
    }
    for (unsigned i = 0; i < json_count(result->json, "notes"); i++)
        escape_fprintf(stderr, "    %s\n", text_at(result->json, "notes", i));
    for (unsigned i = 0; i < json_count(result->json, "errors"); i++)
        escape_fprintf(stderr, "    Error: %s\n", text_at(result->json, "errors", i));
}

// --- the end -------------------------------------------------------------------------------------

// One VM need not have every network, so a misspelt name shows only here.
static void warn_of_unused_networks(const struct cli_call *call,
                                    const struct import_result *results, size_t count)
{
    CLEANUP_JSON struct json_object *used = json_object_new_array();
    for (const struct import_result *result = results; result < results + count; result++) {
        if (!has_succeeded(result) && plan_of(result) == NULL) // its NICs are unknown
            return;
        for (unsigned i = 0; i < json_count(result->json, "networks_used"); i++)
            json_append_text(used, text_at(result->json, "networks_used", i));
    }
    import_options_warn_of_networks(call, 0, used);
}

// `owners` maps what only one VM can have to the line that has it.
static void take_unique(struct json_object *owners, struct import_result *result, const char *kind,
                        const char *what)
{
    struct json_object *errors = json_object_object_get(result->json, "errors");
    TEXT(why, PATH_MAX + 64);
    if (*what == '\0')
        return;
    if (json_number(owners, what) == 0) {
        json_add_number(owners, what, result->entry->line);
        return;
    }
    text_add(&why, "%s %s is also that of line %llu", kind, what, json_number(owners, what));
    json_append_text(errors, why.bytes);
    json_add_number(result->json, "status", TOOL_EXIT_FAILURE);
    json_object_object_del(result->json, "state");
}

// A dry run and a first stage create no VM, so none of them notices the others of the list.
static void find_collisions(struct import_result *results, size_t count)
{
    CLEANUP_JSON struct json_object *owners = json_object_new_object();
    for (struct import_result *result = results; result < results + count; result++) {
        struct json_object *plan = plan_of(result);
        if (!has_succeeded(result) ||
            (strcmp(state_of(result), "ready") != 0 && strcmp(state_of(result), "copied") != 0))
            continue;
        take_unique(owners, result, "the directory", json_text(result->json, "directory"));
        for (unsigned i = 0; i < json_count(plan, "nics"); i++)
            take_unique(owners, result, "the MAC address",
                        json_text(json_element(plan, "nics", i), "mac"));
    }
}

static uint64_t sum_disks(const struct import_result *result)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < json_count(plan_of(result), "disks"); i++)
        bytes += json_number(json_element(plan_of(result), "disks", i), "bytes");
    return bytes;
}

static void show_table(const struct import_result *results, size_t count)
{
    struct cli_table table;
    cli_table_init(&table, "SOURCE\tNAME\tRESULT\t>SIZE\t>TIME\tERROR");
    for (const struct import_result *result = results; result < results + count; result++) {
        unsigned seconds = (unsigned)((result->elapsed_ns / NS_PER_MS + MS_PER_S / 2) / MS_PER_S);
        cli_table_add(&table, "%s", result->entry->words.each[0]);
        cli_table_add(&table, "%s", json_text_or(plan_of(result), "name", "-"));
        cli_table_add(&table, "%s", state_of(result));
        if (plan_of(result) != NULL)
            cli_table_add_size(&table, sum_disks(result));
        else
            cli_table_add(&table, "-");
        cli_table_add(&table, "%u:%02u:%02u", seconds / HOUR_S, seconds % HOUR_S / MINUTE_S,
                      seconds % MINUTE_S);
        cli_table_add(&table, "%s", text_at(result->json, "errors", 0));
    }
    cli_table_finish(&table, stdout);
    fflush(stdout);
}

static struct json_object *describe(const struct import_result *results, size_t count)
{
    struct json_object *all = json_object_new_array();
    for (const struct import_result *result = results; result < results + count; result++) {
        struct json_object *one = json_append_object(all);
        json_add_text(one, "source", result->entry->words.each[0]);
        json_add_number(one, "line", result->entry->line);
        json_add_text(one, "name", json_text_or(plan_of(result), "name", NULL));
        json_add_text(one, "state", state_of(result));
        json_add_number(one, "milliseconds", result->elapsed_ns / NS_PER_MS);
        json_object_object_add(one, "result", json_object_get(result->json));
    }
    return all;
}

int import_results_conclude(const struct cli_call *call, struct import_result *results,
                            size_t count)
{
    size_t failures = 0;
    find_collisions(results, count);
    warn_of_unused_networks(call, results, count);
    if (!tool_outcome_add("imports", describe(results, count)))
        show_table(results, count);
    for (size_t i = 0; i < count; i++) {
        failures += has_succeeded(&results[i]) ? 0 : 1;
        json_object_put(results[i].json);
    }
    return failures == 0 ? TOOL_EXIT_OK
                         : tool_fail(CODE_IMPORT, "%zu of the %zu VMs have failed or were skipped",
                                     failures, count);
}
