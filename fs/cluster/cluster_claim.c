// SPDX-License-Identifier: Apache-2.0
// The claim block in a cluster: the founder takes it, the member with the lowest node id keeps it
// beating, whoever leaves last gives it back (rule 15).
#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/cluster/cluster_state.h"

// Longer than any host stays up, and short enough to add to the time.
#define FOR_EVER_NS (UINT64_MAX / 4)

// Rule 78. A host that corosync sees would be in the group if its daemon ran. A host that was
// fenced may have kept its quorum (rules 26 and 151), and must not turn on the survivor as soon as
// that stalls.
static uint64_t patience_ns(void *context, const struct heartbeat_content *user)
{
    const struct cluster *cluster = context;
    uint64_t lease_ns = (uint64_t)user->lease_ms * 1000000;
    uint64_t stall_ns = cluster->config.lease.stall_timeout_ns;
    if (user->node_id == 0 || user->node_id == cluster->confirmed_node_id ||
        corosync_sees(cluster->corosync, user->node_id))
        return 0;
    if (!cluster_history_has_self(cluster))
        return lease_ns;
    return stall_ns != 0 ? lease_ns + stall_ns : FOR_EVER_NS;
}

static struct claim_config make_config(struct cluster *cluster)
{
    struct environment *environment = cluster->config.environment;
    struct claim_config config = {
        .device = cluster->config.device,
        .scheduler = environment->scheduler,
        .geometry = &cluster->config.volume->geometry,
        .clock = claim_clock_environment(environment),
        .purpose = CLAIM_CLUSTER,
        .io_max_ns = cluster->config.lease.io_max_ns,
        .fences_by_reservation = cluster->reservation_key != 0,
        .patience_ns = patience_ns,
        .context = cluster,
        .lease_until_ns = &cluster->config.volume->gate->lease_until_ns,
    };
    uint64_t words[2] = {environment_random_u64(environment), environment_random_u64(environment)};
    memcpy(config.holder, words, sizeof(words));
    memcpy(config.cluster_id, cluster->corosync_config->cluster_id, 16);
    const struct transport_node *self =
        corosync_config_node(cluster->corosync_config, cluster->corosync_config->node_id);
    text_copy(config.host_name, sizeof(config.host_name), self->name);
    return config;
}

int cluster_claim_acquire(struct cluster *cluster)
{
    struct claim_config config = make_config(cluster);
    struct claim_users users = {0};
    int result = claim_acquire(&cluster->claim, &config, &users);
    if (result == -ERROR_CLAIM_HELD) {
        TEXT(text, 512);
        claim_users_to_text(&users, &text);
        log_error(cluster->config.log, ERROR_CLAIM_HELD, "%s is in use by %s",
                  cluster->config.device->name, text.bytes);
    }
    cluster->last_claim_beat_ns = environment_boot_ns(cluster->config.environment);
    return result;
}

static bool is_keeper(const struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    return cluster->runs && volume_check(cluster->config.volume) == 0 && view->member_count > 0 &&
           view->members[0].node_id == cluster_node_id(cluster) &&
           view->members[0].incarnation == cluster->incarnation;
}

static int adopt(struct cluster *cluster)
{
    struct claim_config config = make_config(cluster);
    return claim_adopt(&cluster->claim, &config);
}

static void beat(void *argument)
{
    struct cluster *cluster = argument;
    int result = cluster->claim.is_held ? 0 : adopt(cluster);
    if (result == 0)
        result = claim_beat(&cluster->claim);
    cluster->keeps_claim = false;
    if (gate_filter_conflict(cluster->config.volume->gate, result) == -EBADE)
        result = -ERROR_SHUT_OUT;
    if (result != 0 && error_is_check(result) && !cluster->is_closing)
        cluster_fail(cluster, result, "renewing multi-mount protection");
    cluster_helper_ended(cluster);
}

void cluster_claim_keep(struct cluster *cluster)
{
    uint64_t now = environment_boot_ns(cluster->config.environment);
    if (!is_keeper(cluster)) {
        cluster->claim.is_held = false;
        return;
    }
    if (atomic_load(&cluster->config.volume->gate->is_held))
        return;
    if (cluster->keeps_claim || now < cluster->last_claim_beat_ns + cluster->config.lease.beat_ns)
        return;
    cluster->keeps_claim = true;
    cluster->last_claim_beat_ns = now;
    cluster_helper_start(cluster, "multi-mount protection", beat, cluster);
}

// The one who kept it may have left so recently that the last one has not beaten for it yet.
int cluster_claim_release(struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    if (view->member_count != 1 || view->dead_count != 0)
        return 0;
    if (!cluster->claim.is_held && SABOTAGE(cluster_claim_left_behind))
        return 0;
    int result = cluster->claim.is_held ? 0 : adopt(cluster);
    if (result == -ERROR_CLUSTER_NAME)
        return 0; // nothing of ours stands there
    return result == 0 ? claim_release(&cluster->claim) : result;
}
