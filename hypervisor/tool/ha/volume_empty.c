// SPDX-License-Identifier: Apache-2.0
// lunvm volume empty.
#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/moving/empty.h"
#include "hypervisor/tool/tool_power.h"

enum { WHY_BYTES = 3 * PATH_MAX, OTHERS_NAMED = 5 };

static bool find_mount(const char *given, char mount[PATH_MAX], struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    if (path_named_resolve(given, R_OK | W_OK, mount) == 0 && paths_have(&volumes, mount))
        return true;
    text_fail(why, CODE_NO_VOLUME, "%s: no lunfs volume is mounted there on this host", given);
    return false;
}

static void report_plan(const char *from, const char *to, const char *warning)
{
    (void)warning;
    tool_say(strcmp(from, to) != 0 ? "%s would move to %s" : "%s would get all its disks into %s",
             from, to);
}

static void report_move(const char *from, const char *to, const char *warning)
{
    tool_say(strcmp(from, to) != 0 ? "%s moved to %s" : "%s has all its disks in %s", from, to);
    if (*warning != '\0')
        tool_say_warning("warning: %s: %s", to, warning);
}

static void report_others(const struct emptying *emptying)
{
    struct json_object *others = json_object_new_array();
    TEXT(names, OTHERS_NAMED * PATH_MAX);
    for (size_t i = 0; i < emptying->others.count; i++) {
        json_append_text(others, emptying->others.each[i]);
        if (i <= OTHERS_NAMED)
            text_add(&names, "%s%s", i > 0 ? ", " : "",
                     i < OTHERS_NAMED ? emptying->others.each[i] : "and more");
    }
    tool_outcome_add("other_files", others);
    if (names.length > 0)
        tool_say_warning("warning: these are no part of a VM, and stay on %s: %s", emptying->mount,
                         names.bytes);
}

static int run_empty(const struct cli_call *call)
{
    char mount[PATH_MAX], successor[PATH_MAX];
    struct tool_options options;
    struct stop_request stop;
    TEXT(why, WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (!find_mount(call->operands[0], mount, &why) ||
        !find_mount(call->operands[1], successor, &why))
        return tool_fail_why(CODE_STORAGE, &why);
    if (strcmp(mount, successor) == 0)
        return tool_refuse("give two different volumes");
    bool is_dry_run = cli_has(call, "dry-run");
    struct emptying emptying = {.mount = mount,
                                .successor = successor,
                                .is_forced = options.is_forced,
                                .skips_ha = cli_has(call, "no-ha"),
                                .is_dry_run = is_dry_run,
                                .stop = &stop,
                                .report = is_dry_run ? report_plan : report_move};
    stop_request_init(&stop);
    status = empty_run(&emptying, &why) ? TOOL_EXIT_OK : tool_fail_why(CODE_STORAGE, &why);
    for (size_t i = 0; i < emptying.failures.count; i++)
        status = tool_fail(CODE_HOST_NOT_EMPTY, "%s", emptying.failures.each[i]);
    if (!is_dry_run)
        report_others(&emptying);
    if (status == TOOL_EXIT_OK && !is_dry_run)
        tool_say("No VM and no setting of the cluster is left on %s.", mount);
    empty_deinit(&emptying);
    return status;
}

const struct cli_command tool_volume_empty_command = {
    .name = "empty",
    .operands = "MOUNT TARGET",
    .summary = "Move all VMs and the cluster's settings to another volume",
    .notes = "Running VMs keep running, and recovery plans follow. Files that are no part of "
             "either stay, and are listed. The "
             "command can be repeated.",
    .examples = "lunvm volume empty /old /new\n",
    .options = {CLI_OPTIONS({.name = "dry-run", .help = "Only list the VMs that would move"},
                            {.name = "force",
                             .help = "Finish even if a busy guest must wait for more than 256 MiB "
                                     "to be copied"}),
                tool_no_ha_options, tool_outcome_options},
    .run = run_empty,
};
