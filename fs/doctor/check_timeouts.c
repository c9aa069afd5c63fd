// SPDX-License-Identifier: Apache-2.0
// Whether the timeouts of the storage stack and of corosync fit those of the mount.
#include <string.h>

#include "base/block/device_stack.h"
#include "base/json.h"
#include "fs/doctor/check.h"
#include "fs/doctor/lun_paths.h"
#include "fs/protocol/reply_states.h"

enum { GUEST_TIMEOUT_S = 30 }; // of a SCSI disk in a Linux guest

static void report_failover(const struct volume_facts *volume, const struct lun_paths *lun)
{
    (void)volume;
    for (unsigned i = 0; lun->is_map && i < lun->count; i++) {
        const struct lun_path *path = &lun->paths[i];
        if (path->failover_s < GUEST_TIMEOUT_S)
            continue;
        check_finding(CHECK_WARNING,
                      "I/O waits %ld s for the lost %s path %s before multipath uses another, but "
                      "a Linux guest's SCSI disk times out after %d s",
                      path->failover_s, path->transport == TRANSPORT_ISCSI ? "iSCSI" : "FC",
                      path->name, GUEST_TIMEOUT_S);
        check_remedy("Set fast_io_fail_tmo 5 for %s in /etc/multipath.conf, and run multipathd "
                     "reconfigure.",
                     lun->device);
        return;
    }
}

static void check_failover(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    lun_paths_visit(volume, report_failover);
}

static void report_controller_loss(const struct volume_facts *volume, const struct lun_paths *lun)
{
    long stall_s = volume->options.stall_timeout_ms / 1000;
    bool is_unlimited = volume->options.stall_timeout_ms == 0;
    for (unsigned i = 0; i < lun->count; i++) {
        const struct lun_path *path = &lun->paths[i];
        if (path->transport == TRANSPORT_NVME_FABRICS && path->loss_s != LUN_TIMEOUT_OFF &&
            (is_unlimited || path->loss_s < stall_s))
            check_finding(CHECK_WARNING,
                          "the kernel removes %s after %ld s without a connection, which is "
                          "before the mount's stall-timeout ends",
                          path->name, path->loss_s);
    }
    check_remedy("Connect with --ctrl-loss-tmo=-1. For a connected controller, write -1 to its "
                 "ctrl_loss_tmo in /sys/class/nvme.");
}

static void check_nvme(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    lun_paths_visit(volume, report_controller_loss);
}

// The stack of the LUN whose I/O may take longest. False if that does not matter for fencing, or if
// the check was skipped.
static bool read_slowest(const struct volume_facts *volume, struct device_stack *slowest)
{
    if (volume_facts_fences_by(volume, "reservation") || volume_facts_fences_by(volume, "command"))
        return false;
    *slowest = (struct device_stack){.timeouts.is_bounded = true};
    for (unsigned i = 0; i < volume_facts_device_count(volume); i++) {
        struct device_stack stack;
        if (!check_read_stack(volume_facts_device(volume, i), &stack))
            continue;
        if (slowest->timeouts.is_bounded &&
            (!stack.timeouts.is_bounded || stack.timeouts.io_max_ms > slowest->timeouts.io_max_ms))
            *slowest = stack;
    }
    return slowest->timeouts.io_max_ms > 0;
}

static void check_queueing(const struct host_facts *host, const struct volume_facts *volume)
{
    struct device_stack stack;
    (void)host;
    if (!read_slowest(volume, &stack) || stack.timeouts.is_bounded ||
        !volume_facts_fences_by(volume, "lease"))
        return;
    check_finding(CHECK_WARNING,
                  "this host is fenced by lease, but its I/O has no time limit (%s): a late write "
                  "can corrupt the volume",
                  stack.limits);
    check_remedy("Use a whole LUN with persistent reservations, or mount with fence=COMMAND, and "
                 "remove lease-unsafe.");
}

static void check_lease(const struct host_facts *host, const struct volume_facts *volume)
{
    struct device_stack stack;
    (void)host;
    if (!read_slowest(volume, &stack) || !stack.timeouts.is_bounded)
        return;
    unsigned long long seconds = (volume->options.lease_ms + stack.timeouts.io_max_ms) / 1000;
    if (seconds <= FENCE_BY_LEASE_S_MAX)
        return;
    check_finding(CHECK_WARNING,
                  "if this host fails, its files stay locked for %llu s: the lease and the time "
                  "limit of its I/O (%s)",
                  seconds, stack.limits);
    check_remedy("Use a whole LUN with persistent reservations, or mount with fence=COMMAND.");
}

// corosync needs up to token + consensus to form a membership, also to take a host back.
static void check_token(const struct host_facts *host, const struct volume_facts *volume)
{
    const struct mount_options *options = &volume->options;
    unsigned long long token_ms = json_number(host->corosync, "token_ms");
    unsigned long long reform_ms = token_ms + json_number(host->corosync, "consensus_ms");
    unsigned grace_ms = !options->has_network_grace && json_flag(host->corosync, "two_node")
                            ? MOUNT_NETWORK_GRACE_MS_TWO_NODE
                            : options->network_grace_ms;
    if (grace_ms == 0 || reform_ms < grace_ms)
        return;
    check_finding(CHECK_WARNING,
                  "corosync may need %llu ms to form a membership (token %llu ms plus consensus), "
                  "but network-grace is %u ms: a brief network failure can get a host fenced",
                  reform_ms, token_ms, grace_ms);
    check_remedy("Mount with a larger network-grace= on all hosts, or lower token or "
                 "token_coefficient in corosync.conf.");
}

const struct check timeouts_checks[] = {
    {"timeouts.failover", "multipath leaves a lost iSCSI or FC path within 30 s",
     FOR_VOLUME | NEEDS_DEVICE, check_failover},
    {"timeouts.nvme", "NVMe controllers reconnect for as long as the mount waits",
     FOR_VOLUME | NEEDS_DEVICE, check_nvme},
    {"timeouts.queueing", "I/O has a time limit if fencing depends on one",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_NODES, check_queueing},
    {"timeouts.lease", "Fencing by lease takes at most two minutes",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_NODES, check_lease},
    {"timeouts.token", "corosync forms a membership within network-grace",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_INFO | NEEDS_COROSYNC, check_token},
    {0},
};
