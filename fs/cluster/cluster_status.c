// SPDX-License-Identifier: Apache-2.0
// What `lunfs nodes` shows, and an administrator's word on a dead node.
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "fs/cluster/cluster_state.h"
#include "fs/volume/gated_device.h"

static const char *name_of(void *context, uint32_t node_id)
{
    const struct cluster *cluster = context;
    const struct transport_node *node = corosync_config_node(cluster->corosync_config, node_id);
    return node != NULL ? node->name : NULL;
}

static struct cluster_node_status *add_node(struct cluster *cluster, struct cluster_status *status,
                                            uint32_t node_id, uint32_t slot, uint64_t incarnation)
{
    struct cluster_node_status *node = &status->nodes[status->node_count++];
    const char *name = name_of(cluster, node_id);
    *node =
        (struct cluster_node_status){.node_id = node_id, .slot = slot, .incarnation = incarnation};
    text_copy(node->name, sizeof(node->name), name != NULL ? name : "?");
    if (cluster->presence == NULL)
        return node;
    struct heartbeat_slot_info info;
    heartbeat_slot_get(presence_heartbeat(cluster->presence), slot, &info);
    node->heartbeat_age_ms = info.silent_ns / 1000000;
    return node;
}

static const char *member_state(struct cluster *cluster, const struct cluster_node_status *node)
{
    if (node->is_stalled)
        return "stalled";
    if (node->is_self && cluster->failure == 0 && !cluster->runs && !cluster->is_paused)
        return "running without quorum";
    if (node->is_self)
        return cluster->failure != 0 ? "ended" : cluster->runs ? "running" : "suspended";
    struct heartbeat_slot_info info;
    heartbeat_slot_get(presence_heartbeat(cluster->presence), node->slot, &info);
    return info.changed_ns != 0 && info.sighting.is_valid
               ? heartbeat_state_text((enum heartbeat_state)info.sighting.state)
               : "member";
}

static void add_contact(struct cluster *cluster, struct cluster_node_status *node)
{
    const struct cluster_peer *peer = cluster_peer_find(cluster, node->node_id, node->incarnation);
    if (node->is_self || peer == NULL)
        return;
    // corosync sees a node again a moment before its grace period ends. In between it would look
    // like one that has never left, and `lunfs fence --grace` would expel it.
    node->is_absent =
        (cluster->awaited_slots >> node->slot & 1) != 0 ||
        (cluster->corosync != NULL && !corosync_sees(cluster->corosync, node->node_id));
    node->connected_ms =
        1 + (environment_boot_ns(cluster->config.environment) - peer->returned_ns) / 1000000;
}

static void add_members(struct cluster *cluster, struct cluster_status *status,
                        const struct membership_view *view)
{
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct membership_member *member = &view->members[i];
        struct cluster_node_status *node =
            add_node(cluster, status, member->node_id, member->slot, member->incarnation);
        node->is_member = true;
        node->port = member->port;
        node->protocol_max = member->version_max;
        node->is_self = member->node_id == cluster_node_id(cluster) &&
                        member->incarnation == cluster->incarnation;
        add_contact(cluster, node);
        node->heartbeat_age_ms = node->is_self ? 0 : node->heartbeat_age_ms;
        node->is_stalled = cluster->presence != NULL && cluster->failure == 0 &&
                           cluster_stall_is_stalled(cluster, node->node_id, node->incarnation);
        node->state = cluster->presence != NULL ? member_state(cluster, node) : "leaving";
    }
}

static void add_dead(struct cluster *cluster, struct cluster_status *status,
                     const struct membership_view *view)
{
    static const char *const states[] = {"dead, being fenced", "dead, being replayed", "recovered"};
    for (uint32_t i = 0; i < view->dead_count; i++) {
        const struct membership_dead *dead = &view->dead[i];
        struct cluster_node_status *node =
            add_node(cluster, status, dead->node_id, dead->slot, dead->incarnation);
        node->state = states[dead->phase];
        node->is_being_fenced = dead->phase == MEMBERSHIP_DEAD;
    }
}

// A founder that waits has no view yet. These are the nodes that it waits for (rule 78).
static bool is_awaited(const struct cluster *cluster, uint32_t slot)
{
    uint32_t node_id = cluster->survey.slots[slot].heartbeat.node_id;
    return cluster->presence == NULL && cluster->claim.wait.reason != NULL &&
           cluster->survey.slots[slot].is_in_use && node_id != 0 &&
           node_id != cluster_node_id(cluster);
}

static void add_awaited(struct cluster *cluster, struct cluster_status *status)
{
    for (uint32_t slot = 0; slot < cluster->survey.slot_count; slot++) {
        const struct heartbeat_content *user = &cluster->survey.slots[slot].heartbeat;
        if (is_awaited(cluster, slot))
            add_node(cluster, status, user->node_id, slot, user->incarnation)->state = "silent";
    }
}

static void add_fencing(void *context, const struct membership_node *victim, struct text *text)
{
    const struct cluster *cluster = context;
    if (cluster->presence != NULL)
        fence_progress_to_text(cluster->fence, victim->slot, victim->incarnation, text);
}

void cluster_status_get(struct cluster *cluster, struct cluster_status *status)
{
    *status = (struct cluster_status){.is_running = false};
    if (cluster->membership == NULL) {
        TEXT(wait, CLUSTER_WHY_BYTES);
        cluster_reservation_wait_to_text(cluster, &wait);
        text_copy(status->why, sizeof(status->why),
                  wait.length > 0 ? wait.bytes : "connecting to corosync\n");
        return;
    }
    const struct membership_view *view = membership_view_get(cluster->membership);
    *status = (struct cluster_status){.epoch = view->epoch, .is_running = cluster->runs};
    status->lease_fence_ms = lease_silence_ns(&cluster->config.lease) / 1000000;
    status->fence_ms = membership_grace_ns(cluster->membership) / 1000000 + status->lease_fence_ms;
    add_members(cluster, status, view);
    add_dead(cluster, status, view);
    add_awaited(cluster, status);
    cluster_history_status(cluster, status);
    struct text why, means, warnings;
    text_init(&warnings, status->warnings, sizeof(status->warnings));
    if (cluster->has_view)
        cluster_fence_warning_to_text(cluster, &warnings);
    text_init(&means, status->means, sizeof(status->means));
    if (cluster->fence != NULL)
        cluster_fence_means_to_text(cluster, &means);
    text_init(&why, status->why, sizeof(status->why));
    const struct membership_words words = {name_of, add_fencing, cluster};
    claim_wait_to_text(&cluster->claim, &why);
    cluster_reservation_wait_to_text(cluster, &why);
    membership_status_to_text(cluster->membership, &words, &why);
    status->may_continue = cluster_grace_may_continue(cluster);
    if (status->may_continue)
        text_add(&why, "this host has the LUN, and the missing hosts do not write to it: if their "
                       "site has failed or is cut off, run `lunfs cluster continue`\n");
    cluster_stall_to_text(cluster, &why);
    if (gated_device_waits_for_space(cluster->config.gated_device))
        text_add(&why, "waiting for space in the LUN's thin pool\n");
}

// --- an administrator's word -------------------------------------------------------------------

static uint32_t node_id_of(struct cluster *cluster, const char *node)
{
    const struct corosync_config *config = cluster->corosync_config;
    for (uint32_t i = 0; i < config->node_count; i++) {
        if (strcmp(config->nodes[i].name, node) == 0)
            return config->nodes[i].node_id;
    }
    char *end;
    unsigned long id = strtoul(node, &end, 10);
    return *node != '\0' && *end == '\0' ? (uint32_t)id : 0;
}

int cluster_fence_confirm(struct cluster *cluster, const char *node)
{
    uint32_t node_id = node_id_of(cluster, node);
    for (uint32_t slot = 0; slot < cluster->survey.slot_count; slot++) {
        if (is_awaited(cluster, slot) && cluster->survey.slots[slot].heartbeat.node_id == node_id) {
            cluster->confirmed_node_id = node_id;
            return 0;
        }
    }
    if (cluster->presence == NULL)
        return -EBUSY;
    return node_id != 0 && fence_confirm(cluster->fence, node_id) ? 0 : -ENOENT;
}

int cluster_fence(struct cluster *cluster, const char *node)
{
    if (!cluster->runs)
        return -EBUSY;
    uint32_t node_id = node_id_of(cluster, node);
    const struct membership_view *view = membership_view_get(cluster->membership);
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct membership_member *member = &view->members[i];
        if (member->node_id != node_id)
            continue;
        if (cluster->is_lun_away && (cluster->awaited_slots >> member->slot & 1) != 0)
            return -ENXIO;
        struct membership_node victim = {member->node_id, member->slot, member->incarnation};
        cluster_expel(cluster, &victim, "requested by an administrator");
        return 0;
    }
    return -ENOENT;
}
