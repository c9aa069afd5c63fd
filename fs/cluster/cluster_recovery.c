// SPDX-License-Identifier: Apache-2.0
// Recovery from a node's death. The table at the end of this file is the whole procedure, in order.
//
// No single node runs it from start to end, because that node may die too. The replicated
// membership state records how far each dead node has come, and membership_tasks.c orders the next
// step on the node whose turn it is. Every step can be repeated by another node. Until the locks
// are released, only what the dead node may have held waits (I1, I6).
#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/cluster/cluster_state.h"
#include "fs/cluster/recovery.h"
#include "fs/quota/quota_watch.h"

enum { REPLAY_AGAIN_NS = 1000 * 1000 * 1000 };

static void rebuild_locks(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_view *view = effect->view;
    struct dlm_view *dlm = calloc(1, sizeof(*dlm));
    CHECK(dlm != NULL);
    dlm->epoch = view->epoch;
    dlm->dead_may_grant = cluster->corosync_config->is_two_node;
    for (uint32_t i = 0; i < view->member_count; i++)
        dlm->members[dlm->member_count++] =
            (struct dlm_node){view->members[i].node_id, view->members[i].incarnation};
    for (uint32_t i = 0; i < view->dead_count; i++)
        dlm->dead[dlm->dead_count++] =
            (struct dlm_node){view->dead[i].node_id, view->dead[i].incarnation};
    dlm_service_view(cluster->locks, dlm);
    free(dlm);
}

static void start_fence(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_node *node = &effect->fence.node;
    const struct lease_config *lease = &cluster->config.lease;
    struct fence_victim victim = {
        .slot = node->slot,
        .node_id = node->node_id,
        .incarnation = node->incarnation,
        .is_node_up = effect->fence.is_node_up,
        .yields = effect->fence.yields,
        .wrote_without_key = cluster_proof_is_keyless(cluster, node),
        .was_cleared = cluster->is_founder &&
                       cluster->survey.slots[node->slot].heartbeat.incarnation == node->incarnation,
        .yield_ns = lease->beat_ns + lease->io_max_ns,
    };
    text_copy(victim.name, sizeof(victim.name), cluster_node_name(cluster, node->node_id));
    text_copy(victim.reason, sizeof(victim.reason), effect->fence.reason);
    log_notice(cluster->config.log, "fencing %s (slot %u, incarnation %llu): %s", victim.name,
               node->slot, (unsigned long long)node->incarnation, victim.reason);
    log_event_only(cluster->config.log, LOG_LEVEL_WARNING, "node.lost",
                   "%s has failed and is being fenced: %s (incarnation %llu)", victim.name,
                   victim.reason, (unsigned long long)node->incarnation);
    fence_start(cluster->fence, &victim);
}

static void cancel_fence(struct cluster *cluster, const struct membership_effect *effect)
{
    fence_cancel(cluster->fence, effect->node.slot, effect->node.incarnation);
}

void cluster_recovery_fenced(void *context, uint32_t slot, uint64_t incarnation,
                             enum fence_method method)
{
    struct cluster *cluster = context;
    struct membership_node node = {.slot = slot, .incarnation = incarnation};
    const struct membership_view *view = membership_view_get(cluster->membership);
    // Two nodes that joined from one survey may have the same incarnation, but not in one slot.
    for (uint32_t i = 0; i < view->dead_count; i++) {
        if ((view->dead[i].slot == slot || SABOTAGE(cluster_life_by_number)) &&
            view->dead[i].incarnation == incarnation)
            node.node_id = view->dead[i].node_id;
    }
    log_notice(cluster->config.log, "%s in slot %u (incarnation %llu) is fenced: %s",
               cluster_node_name(cluster, node.node_id), slot, (unsigned long long)incarnation,
               fence_method_text(method));
    log_event_only(cluster->config.log, LOG_LEVEL_WARNING, "node.fenced",
                   "%s is fenced: %s (incarnation %llu)", cluster_node_name(cluster, node.node_id),
                   fence_method_text(method), (unsigned long long)incarnation);
    cluster_history_fenced(cluster, &node, method);
    cluster_node_event(cluster, MEMBERSHIP_EVENT_FENCED, &node);
}

struct replay_job {
    struct cluster *cluster;
    struct membership_node node;
};

// The path may fail for a moment, and nobody else replays as long as this node beats. Once its path
// is gone for good it beats no more: then the journal is another's.
static bool tries_again(const struct cluster *cluster, int result)
{
    return result != 0 && !error_is_check(result) && !cluster->is_closing &&
           !SABOTAGE(recovery_gives_up) && !gate_has_ended(cluster->config.volume->gate);
}

static void replay(void *argument)
{
    struct replay_job *job = argument;
    struct cluster *cluster = job->cluster;
    struct volume *volume = cluster->config.volume;
    struct recovery_victim victim = {job->node.slot, job->node.incarnation};
    int result;
    do {
        result =
            recovery_replay_and_free(volume, presence_heartbeat(cluster->presence), &victim, 1);
        if (tries_again(cluster, result))
            environment_sleep(cluster->config.environment, REPLAY_AGAIN_NS);
    } while (tries_again(cluster, result));
    cluster->statistics.recoveries += result == 0;
    if (result == 0)
        recovery_note(volume, cluster_node_name(cluster, job->node.node_id), &victim);
    if (result == 0 && !cluster->is_closing)
        cluster_node_event(cluster, MEMBERSHIP_EVENT_REPLAYED, &job->node);
    free(job);
    cluster_helper_ended(cluster);
}

static void start_replay(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_node *node = &effect->node;
    // A node that leaves has stopped waiting for replays. The next view names another recoverer.
    if (cluster->is_closing && !SABOTAGE(cluster_orders_after_leave))
        return;
    struct replay_job *job = malloc(sizeof(*job));
    CHECK(job != NULL);
    *job = (struct replay_job){cluster, *node};
    struct cluster_peer *peer = cluster_peer_get(cluster, node);
    peer->is_replayed_here = true;
    cluster_helper_start(cluster, "replay", replay, job);
}

static void release_locks(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_node *node = &effect->node;
    log_notice(cluster->config.log, "%s (slot %u) is recovered",
               cluster_node_name(cluster, node->node_id), node->slot);
    // No record has the writes of that node, or of its replay (rule 146).
    if (cluster->config.volume->quota != NULL && !SABOTAGE(watch_outlives_recovery))
        quota_watch_drop_records(cluster->config.volume->quota);
    dlm_service_recovered(cluster->locks, (struct dlm_node){node->node_id, node->incarnation});
}

static void orphans(void *argument)
{
    struct replay_job *job = argument;
    struct cluster *cluster = job->cluster;
    recovery_orphans(cluster->config.volume, job->node.slot);
    cluster->volume_users--;
    cluster_helper_ended(cluster);
    free(job);
}

// Whoever replayed the journal also finishes what the dead had unlinked, now that its locks can be
// had. A volume that is only being mounted does so when it starts (fs/daemon/worker.c).
static void start_orphans(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_node *node = &effect->node;
    struct cluster_peer *peer = cluster_peer_find(cluster, node->node_id, node->incarnation);
    bool is_ours = peer != NULL && peer->is_replayed_here;
    if (!is_ours || cluster->config.volume->locks == NULL || cluster->is_closing ||
        cluster->volume_is_stopped)
        return;
    struct replay_job *job = malloc(sizeof(*job));
    CHECK(job != NULL);
    *job = (struct replay_job){cluster, *node};
    cluster->volume_users++;
    cluster_helper_start(cluster, "orphans", orphans, job);
}

static const struct recovery_step {
    enum membership_effect_type ordered_by;
    void (*run)(struct cluster *cluster, const struct membership_effect *effect);
} steps[] = {
    // 1. Every member, when all have agreed on a view without the node: rebuild the locks that it
    //    mastered. What it may have held counts as held (rule 1; dlm/core_recovery.c).
    {MEMBERSHIP_EFFECT_VIEW, rebuild_locks},

    // 2. The leader: make sure that it can write no more (fs/cluster/fencing/fence.h), then report
    //    FENCED. Skipped if its guard has shown that its I/O has drained (rule 9), and cancelled if
    //    that proof, or another node's FENCED, arrives first.
    {MEMBERSHIP_EFFECT_FENCE, start_fence},
    {MEMBERSHIP_EFFECT_FENCE_CANCEL, cancel_fence},

    // 3. The recoverer, after FENCED: replay its journal, mark the journal clean and its slot free
    //    (rule 27; fs/cluster/recovery.h), then report REPLAYED.
    {MEMBERSHIP_EFFECT_REPLAY, start_replay},

    // 4. Every member, when that report is delivered: grant what it held to those who wait.
    {MEMBERSHIP_EFFECT_RECOVERED, release_locks},

    // 5. The recoverer, under ordinary locks: finish its deletions and truncations, and settle its
    //    quota ledger (rule 14).
    {MEMBERSHIP_EFFECT_RECOVERED, start_orphans},

    // Beside these steps, every member keeps the fence history for `lunfs nodes`.
    {MEMBERSHIP_EFFECT_VIEW, cluster_history_view},
    {MEMBERSHIP_EFFECT_FENCE, cluster_history_fencing},
    {MEMBERSHIP_EFFECT_RECOVERED, cluster_history_recovered},
};

void cluster_recovery_step(struct cluster *cluster, const struct membership_effect *effect)
{
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        if (steps[i].ordered_by == effect->type)
            steps[i].run(cluster, effect);
    }
}
