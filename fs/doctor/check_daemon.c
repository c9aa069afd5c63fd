// SPDX-License-Identifier: Apache-2.0
// Whether each mount is served, and what it is waiting for.
#include <errno.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/doctor/check.h"

static void check_responds(const struct host_facts *host, const struct volume_facts *volume)
{
    int error = (int)json_number(volume->answers, "errno");
    (void)host;
    if (volume_facts_answer(volume, "info") != NULL)
        return;
    if (volume_facts_is_denied(volume)) {
        check_denied();
    } else if (error == ESRCH) {
        check_finding(CHECK_ERROR, "the volume is still mounted, but its daemon has ended");
        check_remedy("Stop the programs that use it, unmount it and mount it again.");
    } else if (error == ENOENT || error == ECONNREFUSED) {
        check_finding(CHECK_ERROR, "the mount has no worker process: it is rejoining or has ended");
        check_remedy("lunfs nodes %s says what a rejoin waits for. A mount with norejoin must be "
                     "unmounted and mounted again.",
                     volume->directory);
    } else {
        check_finding(CHECK_ERROR, "the daemon does not answer");
        check_remedy("Check whether the host is overloaded or lunfsd is stopped (ps -C "
                     "lunfsd-worker -o pid,stat,wchan), and save lunfs report.");
    }
}

static void check_state(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *info = volume_facts_answer(volume, "info");
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    TEXT(reasons, 1024);
    (void)host;
    if (json_text(info, "failure")[0] != '\0')
        text_add(&reasons, ": %s", json_text(info, "failure"));
    for (unsigned i = 0; i < json_count(nodes, "why"); i++)
        text_add(&reasons, "%s %s", reasons.length > 0 ? ";" : ":",
                 json_object_get_string(json_element(nodes, "why", i)));
    if (strcmp(json_text(info, "state"), "running") != 0)
        check_finding(CHECK_ERROR, "the mount's state is %s%s", json_text(info, "state"),
                      reasons.bytes);
    else if (reasons.length > 0)
        check_finding(CHECK_WARNING, "some requests may have to wait%s", reasons.bytes);
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        struct json_object *node = json_element(nodes, "nodes", i);
        if (!json_flag(node, "self") && strcmp(json_text(node, "state"), "stalled") == 0)
            check_finding(CHECK_WARNING, "%s cannot reach the LUN", json_text(node, "name"));
    }
    check_remedy("Repair what the paths, quorum and fencing checks report on each host, and read "
                 "the log: journalctl -t lunfsd.");
}

static void check_frozen(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *freeze =
        json_object_object_get(volume_facts_answer(volume, "nodes"), "freeze");
    const char *state = json_text(freeze, "state");
    (void)host;
    if (strcmp(state, "holds") != 0 && strcmp(state, "other") != 0)
        return;
    check_finding(CHECK_WARNING, "the volume has been frozen for %llu s: changes wait",
                  json_number(freeze, "for_ms") / 1000);
    check_remedy("If no backup or array snapshot needs that, run lunfs thaw %s.",
                 volume->directory);
}

const struct check daemon_checks[] = {
    {"daemon.responds", "The mount's daemon answers", FOR_MOUNT, check_responds},
    {"daemon.state", "I/O is running on all hosts", FOR_MOUNT | NEEDS_INFO | NEEDS_NODES,
     check_state},
    {"daemon.frozen", "The volume is not frozen", FOR_MOUNT | NEEDS_NODES, check_frozen},
    {0},
};
