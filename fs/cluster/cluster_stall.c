// SPDX-License-Identifier: Apache-2.0
// Members whose heartbeat has stopped (rules 20 and 49). One that is hung is expelled after its
// lease. One that only cannot reach the LUN says so over the lock links, and is left alone until it
// has blocked another node for the grace period:
//
//   n1   last beat ── late: reports ── ... asked for a lock: reports "blocking" ──────── expelled
//   n2                 sees silence and reports: waits     needs the lock ── stall-grace ── expel
//
// A node judges others only while it can reach the LUN and has quorum, and only by that time. After
// an outage of the whole array the first node to return must not count the outage against the rest.
#include <string.h>

#include "base/error.h"
#include "base/event_log.h"
#include "base/sabotage.h"
#include "fs/cluster/cluster_state.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/glimpse/glimpse.h"

struct stall_report_wire {
    le32_t magic; // 0   STALL_REPORT_MAGIC; a lock frame begins with another one
    le32_t flags; // 4   STALL_REPORT_*; unknown ones are ignored
};
_Static_assert(sizeof(struct stall_report_wire) == 8, "stall report");

enum {
    STALL_REPORT_MAGIC = 0x4c54534c,   // "LSTL"
    STALL_REPORT_BLOCKING = 1 << 0,    // another node waits for something that needs the LUN here
    STALL_REPORT_FURTHER_LUN = 1 << 1, // the stalled LUN is not the one with the heartbeats
    STALL_REPORT_ONLY_LOCKS = 1 << 2,  // it blocks others only by locks that they have asked for
};

static const uint64_t report_life_ns_min = 2000000000;
static const uint64_t report_gap_ns = 4 * (uint64_t)CLUSTER_TICK_NS;
static const uint64_t lock_scan_period_ns = 1000000000;

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

// --- this node is stalled --------------------------------------------------------------------

static bool lacks_further_lun(const struct cluster *cluster)
{
    return cluster->further_luns.stalled_id != 0;
}

// The leader fences and admits joiners, and a recoverer replays.
static bool has_cluster_task(const struct cluster *cluster, const struct membership_view *view)
{
    bool is_leader = view->members[0].node_id == cluster_node_id(cluster);
    for (uint32_t i = 0; i < view->dead_count; i++) {
        const struct membership_dead *dead = &view->dead[i];
        if (dead->phase == MEMBERSHIP_DEAD ? is_leader
                                           : dead->recoverer_node_id == cluster_node_id(cluster))
            return true;
    }
    return is_leader && membership_joiner_count(cluster->membership) > 0;
}

static void report(struct cluster *cluster, const struct membership_view *view, uint64_t now_ns)
{
    struct lock_table *locks = cluster->config.volume->locks;
    if (now_ns >= cluster->locks_scanned_ns + lock_scan_period_ns) {
        cluster->locks_scanned_ns = now_ns;
        cluster->locks_block_others = locks != NULL && lock_table_blocks_others(locks);
    }
    bool has_task = has_cluster_task(cluster, view);
    uint32_t flags = (has_task || cluster->locks_block_others ? STALL_REPORT_BLOCKING : 0) |
                     (has_task ? 0 : STALL_REPORT_ONLY_LOCKS) |
                     (lacks_further_lun(cluster) ? STALL_REPORT_FURTHER_LUN : 0);
    const struct stall_report_wire wire = {le32_make(STALL_REPORT_MAGIC), le32_make(flags)};
    for (uint32_t i = 0; i < cluster->peer_count; i++) {
        const struct cluster_peer *peer = &cluster->peers[i];
        if (peer->is_in_view && peer->link_is_up)
            transport_send(cluster->transport,
                           (struct dlm_node){peer->node.node_id, peer->node.incarnation},
                           (const uint8_t *)&wire, sizeof(wire));
    }
}

void cluster_stall_tick(struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    struct gate *gate = cluster->config.volume->gate;
    uint64_t now_ns = environment_boot_ns(cluster->config.environment);
    if (!cluster->has_view)
        return;
    heartbeat_allow_renewal(presence_heartbeat(cluster->presence));
    bool is_late = now_ns > atomic_load(&gate->beat_ns) + cluster->config.lease.lease_ns / 2;
    if ((is_late || lacks_further_lun(cluster)) && !gate_has_ended(gate))
        report(cluster, view, now_ns);
}

// --- another member is -----------------------------------------------------------------------

static void note_own_requests(struct cluster *cluster, uint64_t now_ns)
{
    const struct lock_table *locks = cluster->config.volume->locks;
    if (cluster->requests_scanned_ns != 0 &&
        now_ns < cluster->requests_scanned_ns + lock_scan_period_ns)
        return;
    cluster->requests_scanned_ns = now_ns;
    cluster->oldest_request_ns = locks != NULL ? lock_table_oldest_request_ns(locks) : UINT64_MAX;
}

// Since when the peer has blocked this node, or 0. A callback stays with the holder of a lock after
// the request was cancelled, so a lock counts only on a node that is still waiting (rule 142).
static uint64_t blocked_since_ns(const struct cluster *cluster, const struct cluster_peer *peer)
{
    if (peer->blocking_since_ns == 0 || !peer->blocks_only_locks)
        return peer->blocking_since_ns;
    if (cluster->oldest_request_ns > cluster->requests_scanned_ns - report_gap_ns)
        return 0;
    return later(peer->blocking_since_ns, cluster->oldest_request_ns);
}

bool cluster_stall_take_report(struct cluster *cluster, struct dlm_node from, const uint8_t *bytes,
                               size_t length)
{
    struct stall_report_wire wire;
    if (length != sizeof(wire))
        return false;
    memcpy(&wire, bytes, sizeof(wire));
    if (le32_get(wire.magic) != STALL_REPORT_MAGIC)
        return false;
    struct cluster_peer *peer = cluster_peer_find(cluster, from.node_id, from.incarnation);
    if (peer == NULL || SABOTAGE(stall_report_ignored))
        return true;
    peer->stall_reported_ns = environment_boot_ns(cluster->config.environment);
    peer->lacks_further_lun = (le32_get(wire.flags) & STALL_REPORT_FURTHER_LUN) != 0;
    if ((le32_get(wire.flags) & STALL_REPORT_BLOCKING) == 0)
        peer->blocking_since_ns = 0;
    else if (peer->blocking_since_ns == 0)
        peer->blocking_since_ns = peer->stall_reported_ns;
    peer->blocks_only_locks = (le32_get(wire.flags) & STALL_REPORT_ONLY_LOCKS) != 0;
    glimpses_note_stall(cluster->config.volume->glimpses, from);
    if (peer->blocking_since_ns != 0)
        note_own_requests(cluster, peer->stall_reported_ns);
    return true;
}

bool cluster_stall_is_reported(const struct cluster *cluster, const struct cluster_peer *peer)
{
    return peer->stall_reported_ns != 0 && environment_boot_ns(cluster->config.environment) <=
                                               peer->stall_reported_ns + report_gap_ns;
}

static const char *peer_name(const struct cluster *cluster, const struct cluster_peer *peer)
{
    const struct transport_node *node =
        corosync_config_node(cluster->corosync_config, peer->node.node_id);
    return node != NULL ? node->name : "a node";
}

static void set_stalled(struct cluster *cluster, struct cluster_peer *peer, bool is_stalled)
{
    if (peer->is_stalled == is_stalled)
        return;
    peer->is_stalled = is_stalled;
    if (is_stalled)
        log_event(cluster->config.log, LOG_LEVEL_WARNING, ERROR_PEER_STALLED, "node.stalled",
                  "%s cannot reach the LUN: it is fenced if it blocks other nodes for %llu s",
                  peer_name(cluster, peer),
                  (unsigned long long)cluster->config.stall_grace_ns / 1000000000);
    else
        log_event(cluster->config.log, LOG_LEVEL_NOTICE, 0, "node.resumed",
                  "%s has reached the LUN again", peer_name(cluster, peer));
}

static uint64_t grace_end_ns(const struct cluster *cluster, const struct cluster_peer *peer)
{
    uint64_t own_outage_ns = later(cluster->cannot_judge_ns, cluster->lacked_lun_ns);
    return later(blocked_since_ns(cluster, peer), own_outage_ns) + cluster->config.stall_grace_ns;
}

bool cluster_stall_may_judge(struct cluster *cluster, uint64_t now_ns)
{
    bool may_judge = cluster->runs && gate_has_lease(cluster->config.volume->gate, now_ns);
    if (!may_judge && !SABOTAGE(stall_counts_own_outage))
        cluster->cannot_judge_ns = now_ns;
    if (lacks_further_lun(cluster))
        cluster->lacked_lun_ns = now_ns;
    return may_judge;
}

const char *cluster_stall_judge(struct cluster *cluster, struct cluster_peer *peer,
                                const struct heartbeat_slot_info *info)
{
    uint64_t lease_ns = info->lease.lease_ns;
    // The heartbeat of a stalled member moves if only a further LUN is stalled, or if its path is
    // so slow that single beats land while its lease is never valid.
    bool still_reports =
        (peer->is_stalled || peer->lacks_further_lun) && cluster_stall_is_reported(cluster, peer);
    if (info->silent_ns <= lease_ns && !still_reports) {
        set_stalled(cluster, peer, false);
        peer->blocking_since_ns = 0;
        return NULL;
    }
    // The member may have recovered since its slot was last read, so only that time counts. One
    // that has left corosync's group probably cannot report: network-grace limits that wait, and
    // its lock links may reconnect later than corosync.
    uint64_t read_ns = info->changed_ns + info->silent_ns;
    if (read_ns <= later(cluster->cannot_judge_ns, peer->returned_ns) + lease_ns ||
        (cluster->awaited_slots >> peer->node.slot & 1) != 0)
        return NULL;
    if (peer->stall_reported_ns == 0 ||
        read_ns > peer->stall_reported_ns + later(lease_ns, report_life_ns_min))
        return "its heartbeat has stopped";
    set_stalled(cluster, peer, true);
    if (blocked_since_ns(cluster, peer) == 0 ||
        peer->stall_reported_ns < grace_end_ns(cluster, peer) || SABOTAGE(stall_grace_endless))
        return NULL;
    return "it cannot reach the LUN and has blocked other nodes for stall-grace";
}

// --- for people ------------------------------------------------------------------------------

bool cluster_stall_is_stalled(struct cluster *cluster, uint32_t node_id, uint64_t incarnation)
{
    if (node_id == cluster_node_id(cluster))
        return presence_is_stalled(cluster->presence) || lacks_further_lun(cluster);
    const struct cluster_peer *peer = cluster_peer_find(cluster, node_id, incarnation);
    // A node that is stalled itself reads no heartbeats, and knows only what the others report.
    return peer != NULL && (peer->is_stalled || (presence_is_stalled(cluster->presence) &&
                                                 cluster_stall_is_reported(cluster, peer)));
}

void cluster_stall_to_text(const struct cluster *cluster, struct text *text)
{
    uint64_t now_ns = environment_boot_ns(cluster->config.environment);
    if (cluster->presence != NULL)
        presence_stall_to_text(cluster->presence, text);
    if (lacks_further_lun(cluster))
        text_add(text, "waiting for the volume's LUN %016llx, which does not respond\n",
                 (unsigned long long)cluster->further_luns.stalled_id);
    if (now_ns <= later(cluster->cannot_judge_ns, cluster->lacked_lun_ns) + report_gap_ns)
        return; // no grace period runs on this node
    for (uint32_t i = 0; i < cluster->peer_count; i++) {
        const struct cluster_peer *peer = &cluster->peers[i];
        if (!peer->is_in_view || !peer->is_stalled || blocked_since_ns(cluster, peer) == 0)
            continue;
        uint64_t end_ns = later(grace_end_ns(cluster, peer), now_ns);
        text_add(text, "waiting for %s, which cannot reach the LUN: it is fenced in %llu s\n",
                 peer_name(cluster, peer),
                 (unsigned long long)(end_ns - now_ns + 999999999) / 1000000000);
    }
}
