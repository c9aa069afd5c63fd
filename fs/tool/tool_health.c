// SPDX-License-Identifier: Apache-2.0
// lunfs health: one word about a mount, for cluster managers and scripts.
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_lost_data.h"
#include "fs/control/status_volume.h"
#include "fs/protocol/mount_health.h"

enum { SEARCH_MS = 2000 }; // for the names of files

// On standard error, because scripts read the one line of the state.
static void tell_lost_data(const struct cli_call *call, const char *directory,
                           const struct mount_health *health, struct json_object *result)
{
    struct json_object *answer =
        health->has_lost_data ? mount_health_ask(directory, "nodes", NULL) : NULL;
    if (health->is_fully_responsive)
        tool_lost_data_name(answer, directory, SEARCH_MS);
    struct json_object *rows = json_add_array(result, "unreadable_data");
    for (unsigned i = 0; i < json_count(answer, "unreadable_data"); i++) {
        TEXT(line, PATH_MAX + 128);
        json_object_array_add(rows, json_object_get(json_element(answer, "unreadable_data", i)));
        tool_lost_data_to_text(answer, i, &line);
        if (!cli_has(call, "json"))
            tool_fail(0, "warning: %s", line.bytes);
    }
    json_object_put(answer);
}

static void tell_claims(const struct cli_call *call, const char *directory,
                        const struct mount_health *health, struct json_object *result)
{
    struct json_object *answer =
        health->has_claims_at_limit ? mount_health_ask(directory, "nodes", NULL) : NULL;
    struct json_object *rows = json_add_array(result, "claims_at_limit");
    for (unsigned i = 0; i < json_count(answer, "claims_at_limit"); i++) {
        struct json_object *row = json_element(answer, "claims_at_limit", i);
        json_object_array_add(rows, json_object_get(row));
        if (!cli_has(call, "json"))
            tool_warn("the Kubernetes claim with project %llu is at its limit, with %llu %s",
                      json_number(row, "project"), json_number(row, "count"),
                      json_text(row, "resource"));
    }
    json_object_put(answer);
}

static int run_health(const struct cli_call *call)
{
    struct mount_health health;
    char directory[PATH_MAX];
    // Resolving the path would touch the volume, which may hang.
    if (call->operands[0][0] != '/')
        return cli_refuse(call, "'%s' is not the absolute path of a mount point",
                          call->operands[0]);
    if (geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: run as root");
    text_copy(directory, sizeof(directory), call->operands[0]);
    for (size_t end = strlen(directory); end > 1 && directory[end - 1] == '/'; end--)
        directory[end - 1] = '\0';
    mount_health_read(directory, &health);
    struct json_object *result = tool_result_text("state", mount_state_name(health.state));
    json_add_flag(result, "needs_fsck", health.needs_fsck);
    json_add_text(result, "reason", health.reason);
    tell_lost_data(call, directory, &health, result);
    tell_claims(call, directory, &health, result);
    tool_report(call, result, "%s%s", mount_state_name(health.state),
                health.needs_fsck ? " needs-fsck" : "");
    bool is_well = health.state == MOUNT_RUNNING ||
                   (health.state == MOUNT_WAITING && cli_has(call, "has-lun"));
    return is_well ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

const struct cli_command tool_health_command = {
    .name = "health",
    .operands = "MOUNT",
    .summary = "Print the state of a mount in one word",
    .notes = "The word is running, waiting (for quorum or another node), stalled (the LUN does not "
             "respond), joining, dead (the daemon is gone) or unmounted. The exit status is 0 only "
             "for running. Data that this node has found unreadable is listed on standard error. "
             "The volume is accessed only to name those files, for at most 2 s.",
    .examples = "lunfs health /vm\n",
    .options = {CLI_OPTIONS(
                    {.name = "has-lun",
                     .help = "Exit with 0 for waiting too, as a quorum device's heuristic needs"}),
                cli_json_options},
    .run = run_health,
};
