// SPDX-License-Identifier: Apache-2.0
// lunvm ha status: prints the report as JSON or as tables.
#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/ha/policy.h"
#include "hypervisor/operations/ha/ha_report.h"
#include "hypervisor/tool/ha/ha_commands.h"

static const char *text_of(struct json_object *row, const char *name)
{
    const char *text = json_text_or(row, name, NULL);
    return text != NULL && *text != '\0' ? text : "-";
}

static void describe_list(struct json_object *row, const char *member, const char *option,
                          struct text *text)
{
    for (unsigned i = 0; i < json_count(row, member); i++) {
        if (i == 0)
            text_add(text, " %s", option);
        text_add(text, "%c%s", i == 0 ? '=' : ',',
                 json_object_get_string(json_element(row, member, i)));
    }
}

static void describe_settings(struct json_object *row, struct text *text)
{
    for (int kind = 0; kind < HA_RULE_KINDS; kind++)
        describe_list(row, ha_rule_names[kind], ha_rule_options[kind], text);
    describe_list(row, "hosts", "hosts", text);
    describe_list(row, "prefer_hosts", "prefer-hosts", text);
    if (!json_flag(row, "at_boot"))
        text_add(text, " at-boot=no");
    for (int name = 0; name < POLICIES; name++) {
        const char *value = text_of(row, policy_parameter(name));
        if (strcmp(value, policy_default(name)) != 0)
            text_add(text, " %s=%s", policy_option(name), value);
    }
}

static void print_vms(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "VM\tHOST\tNEXT\tSTATE\tPRIORITY\tSETTINGS");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        TEXT(settings, TOOL_POWER_WHY_BYTES);
        if (json_flag(row, "protected"))
            describe_settings(row, &settings);
        else
            text_add(&settings, json_flag(row, "never") ? " never" : " not protected");
        cli_table_add(&table, "%s", text_of(row, "name"));
        cli_table_add(&table, "%s", text_of(row, "node"));
        cli_table_add(&table, "%s", text_of(row, "next_host"));
        cli_table_add(&table, "%s", text_of(row, "status"));
        cli_table_add(&table, "%s", text_of(row, "priority"));
        cli_table_add(&table, "%s", settings.length > 0 ? settings.bytes + 1 : "");
    }
    cli_table_finish(&table, stdout);
}

static void print_hosts(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "HOST\tSTATE\t>MEMORY\t>DEMAND");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        cli_table_add(&table, "%s", text_of(row, "name"));
        cli_table_add(&table, "%s", text_of(row, "state"));
        cli_table_add_size(&table, json_number(row, "memory_bytes"));
        cli_table_add_size(&table, json_number(row, "demand_bytes"));
    }
    cli_table_finish(&table, stdout);
}

static void print(struct json_object *all)
{
    struct json_object *problems = json_object_object_get(all, "problems");
    escape_printf("Pacemaker's coordinator: %s\n", text_of(all, "coordinator"));
    if (json_object_object_get(all, "tolerate") != NULL) {
        escape_printf(
            "Host failures that quorum, memory and rules allow: %s (admission control: %s)\n\n",
            text_of(all, "tolerates_now"), text_of(all, "tolerate"));
        print_hosts(json_object_object_get(all, "hosts"));
        (void)putchar('\n');
        print_vms(json_object_object_get(all, "vms"));
    }
    if (json_object_array_length(problems) > 0)
        (void)putchar('\n');
    for (size_t i = 0; i < json_object_array_length(problems); i++)
        escape_printf("warning: %s\n",
                      json_object_get_string(json_object_array_get_idx(problems, i)));
}

static int run_status(const struct cli_call *call)
{
    TEXT(why, TOOL_POWER_WHY_BYTES);
    CLEANUP_JSON struct json_object *report = ha_report_make(&why);
    if (report == NULL)
        return tool_fail_why(CODE_HA, &why);
    if (cli_has(call, "json"))
        cli_json_print(report);
    else
        print(report);
    return TOOL_EXIT_OK;
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command ha_status_command = {
    .name = "status",
    .summary = "Show the hosts, the VMs' protection and recent failures",
    .examples = "lunvm ha status\n",
    .options = {cli_json_options},
    .run = run_status,
};
