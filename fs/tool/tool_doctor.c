// SPDX-License-Identifier: Apache-2.0
// lunfs doctor: the command line.
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/doctor/examine.h"
#include "fs/doctor/facts.h"
#include "fs/doctor/libvirt_fix.h"

enum { EXIT_PROBLEMS = TOOL_EXIT_DAMAGED, EXIT_INCOMPLETE = 5 };
enum { OPTION_ONLY = 1, OPTION_SKIP };

static int read_filter(const struct cli_call *call, struct examine_filter *filter)
{
    for (int i = 0; i < call->given_count; i++) {
        const struct cli_given *given = &call->given[i];
        int id = given->option->id;
        if (id != OPTION_ONLY && id != OPTION_SKIP)
            continue;
        if (!examine_is_name(given->value))
            return cli_refuse(call, "unknown check '%s': --list shows the names", given->value);
        paths_add(id == OPTION_ONLY ? &filter->only : &filter->skip, given->value);
    }
    return TOOL_EXIT_OK;
}

static int list_checks(const struct cli_call *call)
{
    struct json_object *list = examine_list();
    if (cli_has(call, "json"))
        return tool_print_json(list);
    for (unsigned i = 0; i < json_count(list, "checks"); i++) {
        struct json_object *check = json_element(list, "checks", i);
        printf("%-24s %s\n", json_text(check, "name"), json_text(check, "summary"));
    }
    json_object_put(list);
    return TOOL_EXIT_OK;
}

static int exit_code_of(struct json_object *result)
{
    if (json_number(result, "errors") + json_number(result, "warnings") > 0)
        return EXIT_PROBLEMS;
    return json_number(result, "skipped") > 0 ? EXIT_INCOMPLETE : TOOL_EXIT_OK;
}

static int examine(const struct cli_call *call, const struct host_facts *host,
                   const struct examine_filter *filter)
{
    struct json_object *fix = cli_has(call, "fix") ? libvirt_fix(host) : NULL;
    struct json_object *result = examine_run(host, filter);
    int exit_code = exit_code_of(result);
    if (fix != NULL)
        json_object_object_add(result, "fix", fix);
    if (json_text(fix, "error")[0] != '\0')
        exit_code = tool_fail(TOOL_EXIT_FAILURE, "%s", json_text(fix, "error"));
    if (cli_has(call, "json")) {
        tool_print_json(result);
        return exit_code;
    }
    for (unsigned i = 0; i < json_count(fix, "messages"); i++)
        escape_printf("%s\n", json_object_get_string(json_element(fix, "messages", i)));
    if (host->volume_count == 0)
        puts("No lunfs volume is mounted or configured on this host.");
    examine_print(result, cli_has(call, "all"));
    json_object_put(result);
    return exit_code;
}

static int collect_and_examine(const struct cli_call *call, const struct examine_filter *filter)
{
    struct host_facts host;
    TEXT(why, 512);
    if (cli_has(call, "fix") && geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: run lunfs doctor --fix as root");
    int exit_code = host_facts_collect(&host, call->operands[0], &why)
                        ? examine(call, &host, filter)
                        : tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    host_facts_deinit(&host);
    return exit_code;
}

static int run_doctor(const struct cli_call *call)
{
    struct examine_filter filter = {0};
    int exit_code = read_filter(call, &filter);
    if (exit_code == TOOL_EXIT_OK)
        exit_code = cli_has(call, "list") ? list_checks(call) : collect_and_examine(call, &filter);
    paths_deinit(&filter.only);
    paths_deinit(&filter.skip);
    return exit_code;
}

static const struct cli_option doctor_options[] = {
    {.name = "fix",
     .help = "Configure libvirt for live migration, then run the checks",
     .details = "Changes only /etc/libvirt/qemu.conf, and keeps a backup."},
    {.name = "only",
     .value = "CHECK",
     .help = "Run only this check or area, such as libvirt",
     .id = OPTION_ONLY,
     .repeats = true},
    {.name = "skip",
     .value = "CHECK",
     .help = "Leave out this check or area",
     .id = OPTION_SKIP,
     .repeats = true},
    {.name = "all", .help = "Also show the checks that passed"},
    {.name = "list", .help = "List the checks without running them"},
    {0},
};

const struct cli_command tool_doctor_command = {
    .name = "doctor",
    .operands = "[MOUNT|DEVICE]",
    .summary = "Check this host's set-up and say how to repair it",
    .notes = "Without an operand, checks every volume that is mounted or configured on this host.\n"
             "Exit status: 0 no problems, 1 failure, 2 usage error, 4 problems were found, 5 none "
             "were found but some checks could not run.",
    .examples = "lunfs doctor\n"
                "lunfs doctor /vm --json\n"
                "lunfs doctor --fix --only libvirt\n",
    .options = {doctor_options, cli_json_options},
    .run = run_doctor,
};
