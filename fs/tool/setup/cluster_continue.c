// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster continue`: gives quorum to the hosts that have kept the LUN (rule 151).
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/fence_wait.h"
#include "fs/client/tool.h"
#include "fs/protocol/mount_health.h"
#include "fs/tool/setup/corosync_host.h"
#include "fs/tool/setup/setup.h"

enum { WHY_BYTES = 512, QUORUM_MS = 10000 };

// The quorum is that of all volumes, so each must be checked. A local one runs without it.
static bool check_volume(const char *mount, struct paths *volumes, struct paths *missing)
{
    struct mount_health health;
    mount_health_read(mount, &health);
    if (health.state == MOUNT_RUNNING)
        return true;
    if (health.state == MOUNT_STALLED)
        return setup_fail("the LUN of %s does not respond; run the command on the side that has "
                          "kept the LUN. If that has other volumes, run `umount -f` for this one "
                          "on all hosts of this side",
                          mount);
    CLEANUP_JSON struct json_object *answer = mount_health_ask(mount, "nodes", NULL);
    if (health.state != MOUNT_WAITING)
        return setup_fail("%s is %s on this host, which therefore cannot tell whether the missing "
                          "hosts still write; run the command on another host",
                          mount, mount_state_name(health.state));
    if (!json_flag(answer, "may_continue") && corosync_host_votes().is_quorate)
        return setup_fail("this side has just got quorum; `lunfs nodes` shows its progress");
    if (!json_flag(answer, "may_continue"))
        return setup_fail("a missing host may still write to %s. If the LUN has just paused, try "
                          "again 45 s after its return; otherwise repair the network",
                          mount);
    paths_add(volumes, mount);
    for (unsigned i = 0; i < json_count(answer, "nodes"); i++) {
        struct json_object *node = json_element(answer, "nodes", i);
        if (json_flag(node, "absent") && !paths_have(missing, json_text(node, "name")))
            paths_add(missing, json_text(node, "name"));
    }
    return true;
}

static bool check_all(struct paths *volumes, struct paths *missing)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    mount_type_list_volumes(&mounts);
    for (size_t i = 0; i < mounts.count; i++) {
        if (!check_volume(mounts.each[i], volumes, missing))
            return false;
    }
    return volumes->count > 0 ||
           setup_fail("this host has mounted no cluster volume, and therefore cannot tell whether "
                      "the missing hosts still write");
}

// corosync counts the vote of a quorum device as expected even if it is not cast (get_total_votes),
// so one host alone stays below the quorum.
static bool take_quorum(unsigned votes)
{
    uint64_t deadline = setup_deadline(QUORUM_MS);
    if (!corosync_host_expect_votes(votes))
        return false;
    while (!corosync_host_votes().is_quorate) {
        if (!setup_pause_until(deadline))
            return setup_fail("corosync gives no quorum with wait_for_all, or to one host with a "
                              "quorum device. For the latter, remove "
                              "the section 'device' from " COROSYNC_CONF_PATH
                              ", run 'corosync-cfgtool -R', and repeat this command");
    }
    return true;
}

// Without a grace period, also for a host whose LUN has returned since the check: its side has
// quorum too, and must be fenced before its own grace period ends.
static bool fence_all(const struct paths *volumes, const struct paths *missing)
{
    bool is_done = true;
    for (size_t i = 0; i < volumes->count; i++) {
        struct tool_target target;
        TEXT(why, WHY_BYTES);
        if (!tool_target_find(volumes->each[i], &target, &why))
            is_done = setup_fail("%s", why.bytes);
        for (size_t j = 0; j < missing->count && why.length == 0; j++)
            is_done &= tool_fence_wait(&target, missing->each[j], false) == TOOL_EXIT_OK;
    }
    return is_done;
}

static int report(const struct cli_call *call, const struct paths *missing, const char *outcome)
{
    struct json_object *result = json_object_new_object();
    struct json_object *hosts = json_add_array(result, "fenced");
    TEXT(names, PATH_MAX);
    for (size_t i = 0; i < missing->count; i++) {
        json_append_text(hosts, missing->each[i]);
        text_add(&names, " %s", missing->each[i]);
    }
    json_add_flag(result, "dry_run", cli_has(call, "dry-run"));
    return tool_report(call, result, "%s%s%s", outcome, missing->count > 0 ? " Fenced:" : "",
                       names.bytes);
}

static int run_continue(const struct cli_call *call)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_PATHS struct paths missing = {.count = 0};
    if (geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: run as root");
    struct corosync_votes votes = corosync_host_votes();
    if (votes.present == 0)
        return tool_fail(TOOL_EXIT_FAILURE, "corosync does not answer on this host");
    if (votes.is_quorate)
        return report(call, &missing, "This host has quorum; nothing had to be changed.");
    if (!check_all(&volumes, &missing))
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "dry-run"))
        return report(call, &missing, "Dry run: this side would continue.");
    if (!take_quorum(votes.present) || !fence_all(&volumes, &missing))
        return TOOL_EXIT_FAILURE;
    return report(call, &missing, "This side has quorum, and continues.");
}

const struct cli_command cluster_continue_command = {
    .name = "continue",
    .summary = "Continue without quorum, on the side that has kept the LUN",
    .notes = "For hosts whose other site has failed, or has lost its half of a mirrored LUN. It is "
             "refused while a missing host may still write. The hosts that this one reaches get "
             "quorum, and fence the others; the command returns when they have. Do not use it if "
             "both halves of the LUN may be active: each side would then keep data of its own.",
    .examples = "lunfs cluster continue\n",
    .options = {CLI_OPTIONS({.name = "dry-run",
                             .letters = "n",
                             .help = "Run the checks, but change nothing"}),
                cli_json_options},
    .run = run_continue,
};
