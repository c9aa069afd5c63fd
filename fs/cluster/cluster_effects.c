// SPDX-License-Identifier: Apache-2.0
// What the membership machine orders, carried out: views to links, the steps after a death to
// cluster_recovery.c, the gate shut and opened.
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/cluster/cluster_state.h"
#include "fs/cluster/recovery.h"
#include "fs/cluster/slot_takeover.h"
#include "fs/guard/guard.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/volume/gated_device.h"

// --- views -----------------------------------------------------------------------------------

static void add_links(struct cluster *cluster, const struct membership_view *view)
{
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct membership_member *member = &view->members[i];
        if (member->node_id == cluster_node_id(cluster))
            continue;
        struct dlm_node peer = {member->node_id, member->incarnation};
        transport_peer_add(cluster->transport, peer, member->port);
    }
}

static void set_glimpse_peers(struct cluster *cluster, const struct membership_view *view)
{
    struct dlm_node peers[DLM_NODES_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct membership_member *member = &view->members[i];
        if (member->node_id != cluster_node_id(cluster) &&
            member->version_max >= CLUSTER_PROTOCOL_VERSION_OFFERED)
            peers[count++] = (struct dlm_node){member->node_id, member->incarnation};
    }
    glimpses_set_peers(cluster->config.volume->glimpses, peers, count);
}

static void log_view(struct cluster *cluster, const struct membership_view *view)
{
    TEXT(text, 512);
    for (uint32_t i = 0; i < view->member_count; i++)
        text_add(&text, "%s%s", i > 0 ? " " : "",
                 cluster_node_name(cluster, view->members[i].node_id));
    for (uint32_t i = 0; i < view->dead_count; i++)
        text_add(&text, "%s%s (slot %u)",
                 i > 0 ? ", " : "; to recover: ", cluster_node_name(cluster, view->dead[i].node_id),
                 view->dead[i].slot);
    log_notice(cluster->config.log, "membership view %llu: %s", (unsigned long long)view->epoch,
               text.bytes);
}

static void name_older_member(struct cluster *cluster, const struct membership_view *view)
{
    char *name = cluster->config.volume->older_member;
    *name = '\0';
    for (uint32_t i = 0; i < view->member_count && *name == '\0'; i++) {
        if (view->members[i].version_max < CLUSTER_PROTOCOL_VERSION_OFFERED)
            text_copy(name, NODE_NAME_BYTES, cluster_node_name(cluster, view->members[i].node_id));
    }
}

static void install_view(struct cluster *cluster, const struct membership_effect *effect)
{
    const struct membership_view *view = effect->view;
    uint64_t slots = 0;
    for (uint32_t i = 0; i < view->member_count; i++)
        slots |= UINT64_C(1) << view->members[i].slot;
    cluster->config.volume->member_slots = slots;
    name_older_member(cluster, view);
    log_view(cluster, view);
    cluster_peers_set_view(cluster, view);
    add_links(cluster, view);
    set_glimpse_peers(cluster, view);
    cluster_recovery_step(cluster, effect);
    cluster_reservation_follow(cluster);
    cluster->has_view = true;
}

// --- founding and joining --------------------------------------------------------------------

static int keep_claim(void *context)
{
    struct cluster *cluster = context;
    if (cluster->is_closing)
        return -ECANCELED;
    return claim_beat(&cluster->claim);
}

// 0 with the slot and whose it was; -ERROR_VOLUME_SLOTS where silence proves nothing. With the
// others' keys cleared it does: what they had sent has landed by then, and more does not.
static int take_over(struct cluster *cluster, uint32_t *slot, struct recovery_victim *before)
{
    const struct slot_takeover takeover = {
        .device = cluster->config.device,
        .scheduler = cluster->config.environment->scheduler,
        .clock = claim_clock_environment(cluster->config.environment),
        .geometry = &cluster->config.volume->geometry,
        .lease = cluster->config.lease,
        .node_id = cluster->corosync_config->node_id,
        .is_fenced = cluster->reservation_key != 0,
        .idle_host = guard_slots_idle_all(cluster->config.luns) == 0
                         ? cluster->claim.config.host_name
                         : NULL,
        .keep_claim = keep_claim,
        .context = cluster,
    };
    if (!cluster->config.allows_lease && cluster->reservation_key == 0)
        return -ERROR_VOLUME_SLOTS;
    log_notice(cluster->config.log, SLOT_TAKEOVER_NOTICE, cluster->survey.slot_count);
    int result = cluster_reservation_drain(cluster);
    if (result == 0)
        result = slot_takeover_wait(&takeover, &cluster->survey, slot);
    if (result == 0)
        *before =
            (struct recovery_victim){*slot, cluster->survey.slots[*slot].heartbeat.incarnation};
    return result;
}

static int take_first_slot(struct cluster *cluster, uint32_t *slot)
{
    struct recovery_victim before = {0};
    int result = slot_survey_choose(&cluster->survey, cluster->corosync_config->node_id, slot);
    if (result == -ERROR_VOLUME_SLOTS)
        result = take_over(cluster, slot, &before);
    if (result == 0)
        result = cluster_presence_start(cluster, *slot, before.incarnation);
    if (result != 0 || before.incarnation == 0)
        return result;
    cluster->survey.slots[*slot].is_in_use = false;
    cluster_history_took_over(cluster, *slot);
    result = recovery_replay_own(cluster->config.volume, &before);
    if (result == 0)
        recovery_note(cluster->config.volume, cluster->survey.slots[*slot].heartbeat.node_name,
                      &before);
    return result;
}

static void found(void *argument)
{
    struct cluster *cluster = argument;
    struct membership_node dead[FORMAT_SLOT_COUNT_MAX];
    uint32_t dead_count = 0, slot = 0;
    int result = cluster_claim_acquire(cluster);
    uint64_t block = 0;
    if (result == 0)
        result = cluster_reservation_clear(cluster);
    if (result == 0)
        result = slot_survey_read(&cluster->survey, cluster->config.device,
                                  cluster->config.environment->scheduler,
                                  &cluster->config.volume->geometry, &block);
    if (result == 0)
        result = take_first_slot(cluster, &slot);
    for (uint32_t i = 0; i < cluster->survey.slot_count && result == 0; i++) {
        const struct heartbeat_content *heartbeat = &cluster->survey.slots[i].heartbeat;
        if (cluster->survey.slots[i].is_in_use)
            dead[dead_count++] =
                (struct membership_node){heartbeat->node_id, i, heartbeat->incarnation};
    }
    if (result != 0) {
        cluster_fail(cluster, result, "acquiring the volume");
    } else if (!cluster->is_closing) {
        cluster->is_founder = true;
        struct membership_event event = {
            .type = MEMBERSHIP_EVENT_FOUNDED,
            .founded = {.slot = slot, .dead = dead, .dead_count = dead_count}};
        cluster_event(cluster, &event);
    }
    cluster_helper_ended(cluster);
}

// A joiner beats in its slot, so that the members see it, and looks for beats of theirs.
static void beat_in_slot(struct cluster *cluster, uint32_t own)
{
    int result = cluster_presence_start(cluster, own, 0);
    if (result != 0) {
        cluster_fail(cluster, result, "writing the first heartbeat");
        return;
    }
    for (uint32_t slot = 0; slot < cluster->survey.slot_count; slot++)
        heartbeat_watch(presence_heartbeat(cluster->presence), slot, slot != own);
    cluster->proves_lun = true;
    cluster->proves_since_ns = environment_boot_ns(cluster->config.environment);
}

struct slot_job {
    struct cluster *cluster;
    uint32_t slot;
};

static void renew_and_beat(void *argument)
{
    struct slot_job *job = argument;
    struct cluster *cluster = job->cluster;
    int result = cluster_nodes_adopt_id(cluster);
    if (result != 0)
        cluster_fail(cluster, result, "reading the members' heartbeats");
    else if (cluster->reservation_key != 0)
        result = cluster_reservation_renew(cluster);
    if (result != 0)
        cluster_fail(cluster, result, "registering this node's reservation key");
    else if (!cluster->is_closing && cluster->failure == 0)
        beat_in_slot(cluster, job->slot);
    free(job);
    cluster_helper_ended(cluster);
}

static void take_slot(struct cluster *cluster, const struct membership_node *node)
{
    struct slot_job *job = malloc(sizeof(*job));
    CHECK(job != NULL);
    *job = (struct slot_job){cluster, node->slot};
    cluster_helper_start(cluster, "slot", renew_and_beat, job);
}

static void watch_joiner(struct cluster *cluster, const struct membership_node *node)
{
    struct cluster_peer *peer = cluster_peer_get(cluster, node);
    struct heartbeat_slot_info info;
    heartbeat_watch(presence_heartbeat(cluster->presence), node->slot, true);
    heartbeat_slot_get(presence_heartbeat(cluster->presence), node->slot, &info);
    peer->is_joiner = true;
    peer->count_first = info.change_count;
}

// --- the gate --------------------------------------------------------------------------------

static void suspend(struct cluster *cluster)
{
    cluster->runs = false;
    cluster->checks_mailbox = false;
    cluster->has_lost_quorum = true;
    log_event(cluster->config.log, LOG_LEVEL_WARNING, ERROR_QUORUM_LOST, "quorum.lost",
              "no quorum: I/O under the locks that this node holds continues; requests that need "
              "another node may wait");
}

static void pause_io(struct cluster *cluster)
{
    int running = GATE_RUNNING;
    atomic_compare_exchange_strong(&cluster->config.volume->gate->state, &running, GATE_SUSPENDED);
    cluster->is_paused = true;
    node_statistics_observe(&cluster->statistics, cluster->config.volume);
    if (cluster->presence != NULL)
        heartbeat_set_state(presence_heartbeat(cluster->presence), HEARTBEAT_SUSPENDED);
    log_event(cluster->config.log, LOG_LEVEL_WARNING, 0, "node.suspended",
              "a node failed while this one had no quorum: I/O waits until it is recovered");
}

// A fresh mailbox read: one that began after now, so the one under way does not count.
static void check_mailbox(struct cluster *cluster)
{
    struct heartbeat_status status;
    heartbeat_status_get(presence_heartbeat(cluster->presence), &status);
    cluster->mailbox_round_wanted = status.mailbox_rounds + 2;
    cluster->checks_mailbox = true;
    cluster->mailbox_is_clean = false;
}

static void resume(struct cluster *cluster)
{
    int suspended = GATE_SUSPENDED;
    atomic_compare_exchange_strong(&cluster->config.volume->gate->state, &suspended, GATE_RUNNING);
    if (gate_has_ended(cluster->config.volume->gate))
        return;
    if (cluster->has_lost_quorum)
        log_event_only(cluster->config.log, LOG_LEVEL_NOTICE, "quorum.regained",
                       "this node has quorum again, in view %llu",
                       (unsigned long long)membership_view_get(cluster->membership)->epoch);
    cluster->has_lost_quorum = false;
    cluster->runs = true;
    cluster->is_paused = false;
    node_statistics_observe(&cluster->statistics, cluster->config.volume);
    heartbeat_set_state(presence_heartbeat(cluster->presence), HEARTBEAT_RUNNING);
    gated_device_gate_moved(cluster->config.gated_device);
    gated_device_gate_moved(cluster->config.volume->recovery_device);
    log_notice(cluster->config.log, "this node is an active member of the cluster");
}

// --- all effects -----------------------------------------------------------------------------

// What only a node can do that beats. One that leaves has FREE on the LUN before the group hears of
// it (rule 28), and until then the group may count on it:
//
//   A  FREE durable, beats no more ── LEAVE ──►              LEFT
//   B                               dies
//   C                                  view A, C: A fences B     view C: C fences B
//
// It does nothing then: with the next view it is another's.
static bool needs_presence(enum membership_effect_type type)
{
    switch (type) {
    case MEMBERSHIP_EFFECT_WATCH_JOINER:
    case MEMBERSHIP_EFFECT_FENCE:
    case MEMBERSHIP_EFFECT_FENCE_CANCEL:
    case MEMBERSHIP_EFFECT_REPLAY:
    case MEMBERSHIP_EFFECT_CHECK_MAILBOX:
    case MEMBERSHIP_EFFECT_RESUME:
        return true;
    default:
        return false;
    }
}

void cluster_carry_out(struct cluster *cluster, const struct membership_effect *effect)
{
    if (cluster->presence == NULL && needs_presence(effect->type) &&
        !SABOTAGE(cluster_orders_after_leave))
        return;
    switch (effect->type) {
    case MEMBERSHIP_EFFECT_SEND:
        corosync_multicast(cluster->corosync, membership_effects_bytes(&cluster->effects, effect),
                           effect->send.length);
        break;
    case MEMBERSHIP_EFFECT_VIEW:
        install_view(cluster, effect);
        break;
    case MEMBERSHIP_EFFECT_FOUND:
        cluster_helper_start(cluster, "found", found, cluster);
        break;
    case MEMBERSHIP_EFFECT_SLOT_ASSIGNED:
        take_slot(cluster, &effect->node);
        break;
    case MEMBERSHIP_EFFECT_WATCH_JOINER:
        watch_joiner(cluster, &effect->node);
        break;
    case MEMBERSHIP_EFFECT_FENCE:
    case MEMBERSHIP_EFFECT_FENCE_CANCEL:
    case MEMBERSHIP_EFFECT_REPLAY:
    case MEMBERSHIP_EFFECT_RECOVERED:
        cluster_recovery_step(cluster, effect);
        break;
    case MEMBERSHIP_EFFECT_SUSPEND:
        suspend(cluster);
        break;
    case MEMBERSHIP_EFFECT_PAUSE:
        pause_io(cluster);
        break;
    case MEMBERSHIP_EFFECT_CHECK_MAILBOX:
        check_mailbox(cluster);
        break;
    case MEMBERSHIP_EFFECT_RESUME:
        resume(cluster);
        break;
    case MEMBERSHIP_EFFECT_LEFT:
        cluster->has_left = true;
        break;
    case MEMBERSHIP_EFFECT_FEATURES:
        cluster_reservation_follow(cluster);
        break;
    case MEMBERSHIP_EFFECT_ENDED:
        cluster_fail(cluster, effect->ended.error, effect->ended.reason);
        break;
    }
    wait_queue_wake_all(cluster->config.environment->scheduler, &cluster->moved);
}
