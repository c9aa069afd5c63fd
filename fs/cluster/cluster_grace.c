// SPDX-License-Identifier: Apache-2.0
// The evidence for a member's grace period (rule 57): whether its heartbeat still moves on the LUN.
#include <sys/param.h>

#include "base/event_log.h"
#include "base/sabotage.h"
#include "fs/cluster/cluster_state.h"

// A node counts as alive until two of its heartbeats are overdue. With a very short beat, the
// minimum keeps one slow write from counting as a death.
static uint64_t silence_limit_ns(uint64_t beat_ns)
{
    const uint64_t minimum_ns = 1000000000;
    return 2 * beat_ns > minimum_ns ? 2 * beat_ns : minimum_ns;
}

// The first change that is read after an event may have been written before it.
static uint32_t count_that_proves_life(const struct cluster *cluster, uint32_t slot)
{
    struct heartbeat_slot_info info;
    heartbeat_slot_get(presence_heartbeat(cluster->presence), slot, &info);
    return info.change_count + 2;
}

// After an outage of this node's LUN, a silent member is probably still in the same outage. One
// that has beaten since it left the group did not leave by dying, and may be slow or without a
// path. Both excuses end when this node has had the LUN for a while and has seen no heartbeat
// (rule 145), or a site that fails together with its half of a mirrored array would be waited for
// during the whole grace period:
//
//   seconds    0           3             12                               57
//   LUN        pauses ────────────────── returns
//   n2         dies        leaves group
//   n1         reads wait  grace begins  reads: no heartbeat of n2 ... ── fences n2
//   n2, alive  writes wait               its paths return within 30 s: beats, and keeps its grace
//
// A member that reports a stall over the lock links is alive for as long as it does.
static bool silence_is_excused(const struct cluster *cluster, const struct cluster_peer *peer,
                               const struct heartbeat_slot_info *info)
{
    const uint64_t path_return_ns = 45ull * 1000000000;
    bool is_awaited = (cluster->awaited_slots >> peer->node.slot & 1) != 0;
    if (SABOTAGE(stall_ends_network_grace))
        return false;
    if (cluster_stall_is_reported(cluster, peer))
        return true;
    uint64_t read_ns = info->changed_ns + info->silent_ns;
    uint64_t alive_ns = MAX(info->changed_ns, peer->stall_reported_ns);
    if (read_ns >=
        MAX(cluster->outage_ended_ns, alive_ns) + MAX(path_return_ns, info->lease.lease_ns))
        return false;
    return info->change_count < peer->count_after_outage ||
           (is_awaited && info->change_count >= peer->count_after_leaving);
}

static bool is_beating(struct cluster *cluster, const struct membership_member *member)
{
    struct heartbeat_slot_info info;
    heartbeat_slot_get(presence_heartbeat(cluster->presence), member->slot, &info);
    if (info.changed_ns == 0 || !info.sighting.is_valid)
        return true; // no evidence either way
    if (info.sighting.incarnation != member->incarnation || info.sighting.state == HEARTBEAT_FREE ||
        info.sighting.state == HEARTBEAT_STOPPED)
        return false;
    const struct cluster_peer *peer =
        cluster_peer_find(cluster, member->node_id, member->incarnation);
    if (peer != NULL && silence_is_excused(cluster, peer, &info))
        return true;
    return info.silent_ns < silence_limit_ns((uint64_t)info.sighting.beat_ms * 1000000);
}

static bool is_here(const struct cluster *cluster, const struct membership_member *member)
{
    return member->node_id == cluster_node_id(cluster) ||
           membership_reaches(cluster->membership, member);
}

void cluster_grace_observe(struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    struct membership_event event = {.type = MEMBERSHIP_EVENT_HEARTBEATS};
    event.beating_slots = 0;
    event.is_lun_away = cluster->presence != NULL && presence_is_stalled(cluster->presence);
    if (cluster->presence != NULL) {
        for (uint32_t i = 0; i < view->member_count; i++) {
            const struct membership_member *member = &view->members[i];
            if (member->node_id != cluster_node_id(cluster) && is_beating(cluster, member))
                event.beating_slots |= UINT64_C(1) << member->slot;
        }
    }
    if (event.beating_slots == cluster->beating_slots && event.is_lun_away == cluster->is_lun_away)
        return;
    cluster->beating_slots = event.beating_slots;
    cluster->is_lun_away = event.is_lun_away;
    cluster_event(cluster, &event);
}

bool cluster_grace_may_continue(struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    bool may = cluster->has_view && cluster->presence != NULL && cluster->failure == 0 &&
               !presence_is_stalled(cluster->presence) &&
               membership_lacks_quorum(cluster->membership);
    for (uint32_t i = 0; i < view->member_count && may; i++)
        may = is_here(cluster, &view->members[i]) || !is_beating(cluster, &view->members[i]);
    return may;
}

static void note_outage(struct cluster *cluster, uint64_t now_ns)
{
    cluster->outage_ended_ns = now_ns;
    for (uint32_t i = 0; i < cluster->peer_count; i++) {
        struct cluster_peer *peer = &cluster->peers[i];
        peer->count_after_outage = count_that_proves_life(cluster, peer->node.slot);
    }
}

void cluster_grace_note_progress(struct cluster *cluster)
{
    uint64_t now_ns = environment_boot_ns(cluster->config.environment);
    uint64_t limit_ns = silence_limit_ns(cluster->config.lease.beat_ns);
    if (cluster->has_view && cluster->presence != NULL &&
        now_ns > cluster->lun_answered_ns + limit_ns)
        note_outage(cluster, now_ns);
    cluster->lun_answered_ns = now_ns;
}

void cluster_grace_follow(struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    uint64_t awaited = membership_awaited_slots(cluster->membership);
    uint64_t changed = awaited ^ cluster->awaited_slots;
    cluster->awaited_slots = awaited;
    for (uint32_t i = 0; changed != 0 && i < view->member_count; i++) {
        const struct membership_member *member = &view->members[i];
        const char *name = cluster_node_name(cluster, member->node_id);
        if ((changed >> member->slot & 1) == 0)
            continue;
        struct cluster_peer *peer =
            cluster_peer_find(cluster, member->node_id, member->incarnation);
        bool is_awaited = (awaited >> member->slot & 1) != 0;
        if (peer != NULL && !is_awaited)
            peer->returned_ns = environment_boot_ns(cluster->config.environment);
        else if (peer != NULL && cluster->presence != NULL)
            peer->count_after_leaving = count_that_proves_life(cluster, member->slot);
        if (is_awaited)
            log_event(cluster->config.log, LOG_LEVEL_NOTICE, 0, "node.absent",
                      "%s has left the corosync group but its heartbeat is recent: waiting for "
                      "it to return (network-grace=%llums)",
                      name, (unsigned long long)membership_grace_ns(cluster->membership) / 1000000);
        else
            log_notice(cluster->config.log, "no longer waiting for %s", name);
    }
}
