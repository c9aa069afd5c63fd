// SPDX-License-Identifier: Apache-2.0
// Whether corosync runs, has quorum and sees all hosts.
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "fs/doctor/check.h"

static void check_running(const struct host_facts *host, const struct volume_facts *volume)
{
    const char *state = json_text(host->corosync, "state");
    (void)volume;
    if (strcmp(state, "denied") == 0) {
        check_denied();
    } else if (strcmp(state, "stopped") == 0) {
        check_finding(CHECK_ERROR, "corosync is not running");
        check_remedy("Run systemctl start corosync. If that fails, see journalctl -u corosync.");
    } else if (strcmp(state, "running") != 0) {
        check_finding(CHECK_ERROR, "corosync does not answer");
        check_remedy("Check whether the host is overloaded, and see journalctl -u corosync. Mounts "
                     "survive a restart of corosync that ends within network-grace.");
    }
}

static void check_key(const struct host_facts *host, const struct volume_facts *volume)
{
    const char *error = json_text(host->corosync, "key_error");
    (void)volume;
    if (error[0] == '\0')
        return;
    if (geteuid() != 0) {
        check_denied();
        return;
    }
    check_finding(CHECK_ERROR, "%s", error);
    check_remedy("On a new host, run lunfs cluster init or join, which install a key. If the other "
                 "hosts have a key, copy it from there. No mount succeeds without it.");
}

static void check_quorate(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)volume;
    if (json_object_object_get(host->corosync, "quorate") == NULL) {
        check_finding(CHECK_ERROR, "corosync's vote quorum service is not available");
        check_remedy("Set provider: corosync_votequorum in the quorum section of corosync.conf on "
                     "all hosts, and restart corosync.");
    } else if (!json_flag(host->corosync, "quorate")) {
        check_finding(CHECK_ERROR, "this host has no quorum: mounts and fencing wait");
        check_remedy("Start corosync on more hosts, or repair the network to them. "
                     "corosync-quorumtool -s shows the votes. If their site has failed, see `lunfs "
                     "cluster continue --help`.");
    }
}

static void check_members(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)volume;
    for (unsigned i = 0; i < json_count(host->corosync, "nodes"); i++) {
        struct json_object *node = json_element(host->corosync, "nodes", i);
        if (!json_flag(node, "joined"))
            check_finding(CHECK_WARNING, "%s is in corosync.conf, but not in the cluster",
                          json_text(node, "name"));
    }
    check_remedy(
        "Start corosync there. If it is running, check that its UDP port (5405 by default) "
        "is open, and that corosync.conf and the key are the same on all hosts.");
}

static void check_two_nodes(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)volume;
    if (json_count(host->corosync, "nodes") != 2 ||
        json_number(host->corosync, "expected_votes") != 2 ||
        json_flag(host->corosync, "two_node") || json_flag(host->corosync, "has_qdevice"))
        return;
    check_finding(CHECK_WARNING,
                  "quorum needs both of the two hosts, so neither can fence the other");
    check_remedy("Add a third host or a quorum device (corosync-qdevice), or set two_node: 1 in "
                 "the quorum section of corosync.conf.");
}

const struct check corosync_checks[] = {
    {"corosync.running", "corosync runs and answers", IF_CLUSTERED, check_running},
    {"corosync.key", "The cluster key can be read", IF_CLUSTERED | NEEDS_COROSYNC, check_key},
    {"quorum.quorate", "This host has quorum", IF_CLUSTERED | NEEDS_COROSYNC, check_quorate},
    {"quorum.members", "All configured hosts are in the cluster", IF_CLUSTERED | NEEDS_COROSYNC,
     check_members},
    {"quorum.two-nodes", "A cluster of two keeps quorum when one host fails",
     IF_CLUSTERED | NEEDS_COROSYNC, check_two_nodes},
    {0},
};
