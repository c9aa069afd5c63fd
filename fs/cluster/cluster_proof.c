// SPDX-License-Identifier: Apache-2.0
// Whether the fences that this node counts on are still proven, and the report if not (rule 77).
//
// Removing a key stops a host only if that key is what lets it write. The periodic check of the
// keys (cluster_keys.c) therefore looks for this node's key, and for one other member's in turn:
//
//   n2   registers ─ writes ────────────────────── key missing ─ heartbeat accepted ─ ends
//   n1                       the same NVMe host ID: its key replaces that of n2
//
// A member may fail before its own check has noticed that, so the others remember it.
#include <string.h>

#include "base/error.h"
#include "base/event_log.h"
#include "base/text.h"
#include "fs/cluster/cluster_state.h"

enum {
    ERRORS_MAX = 3,
    // Two may have been written before the key was removed: one seen late, and one under way.
    KEYLESS_BEATS = 3,
};

// --- other members -------------------------------------------------------------------------------

static struct cluster_peer *sought_peer(struct cluster *cluster)
{
    const struct membership_node *node = &cluster->proof.sought;
    struct cluster_peer *peer = cluster_peer_find(cluster, node->node_id, node->incarnation);
    return peer != NULL && peer->is_in_view ? peer : NULL;
}

// Stays with a member whose key is missing, until that is decided.
uint64_t cluster_proof_next_key(struct cluster *cluster)
{
    struct cluster_proof *proof = &cluster->proof;
    const struct cluster_peer *peer = proof->is_missing ? sought_peer(cluster) : NULL;
    proof->is_missing = peer != NULL;
    for (uint32_t i = 0; peer == NULL && i < cluster->peer_count; i++) {
        const struct cluster_peer *next = &cluster->peers[proof->turn++ % cluster->peer_count];
        peer = next->is_in_view ? next : NULL;
    }
    proof->sought = peer != NULL ? peer->node : (struct membership_node){0};
    return peer != NULL ? reservation_key(peer->node.node_id, peer->node.incarnation) : 0;
}

static void note_member(struct cluster *cluster, bool is_listed)
{
    struct cluster_proof *proof = &cluster->proof;
    struct cluster_peer *peer = sought_peer(cluster);
    struct heartbeat_slot_info info;
    if (peer == NULL)
        return;
    heartbeat_slot_get(presence_heartbeat(cluster->presence), peer->node.slot, &info);
    if (!proof->is_missing)
        proof->missing_count = info.change_count;
    bool writes = info.sighting.incarnation == peer->node.incarnation &&
                  info.change_count >= proof->missing_count + KEYLESS_BEATS;
    peer->is_keyless = !is_listed && (peer->is_keyless || writes);
    proof->is_missing = !is_listed && !peer->is_keyless;
}

// Hosts that mount at the same moment find no slot in use, and so do not refuse each other.
uint64_t cluster_proof_uncompared_key(struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->peer_count && !cluster->proof.is_missing; i++) {
        const struct cluster_peer *peer = &cluster->peers[i];
        if (peer->is_in_view && !peer->is_compared) {
            cluster->proof.sought = peer->node;
            return reservation_key(peer->node.node_id, peer->node.incarnation);
        }
    }
    return 0;
}

void cluster_proof_compared(struct cluster *cluster, int result)
{
    struct cluster_peer *peer = sought_peer(cluster);
    if (peer == NULL || (result != 0 && result != -ENOENT))
        return;
    peer->is_compared = true;
    peer->is_twin = result == 0;
    if (peer->is_twin && cluster->incarnation > peer->node.incarnation)
        cluster_fail(cluster, -ERROR_SHARED_IDENTITY, "a member has this host's initiator name");
}

bool cluster_proof_is_keyless(struct cluster *cluster, const struct membership_node *node)
{
    const struct cluster_peer *peer = cluster_peer_find(cluster, node->node_id, node->incarnation);
    return peer != NULL && peer->is_keyless;
}

// --- this node -----------------------------------------------------------------------------------

// The others are answers that cluster_keys.c acts on, and a lost path, which is no fault of the
// LUN.
static bool is_failure(int result)
{
    return result != 0 && result != -ENOENT && result != -ENOKEY && result != -ENOLCK &&
           result != RESERVATION_PATH_LACKS_KEY && result != -ENOLINK;
}

void cluster_proof_checked(struct cluster *cluster, enum reservation_action action, int result)
{
    struct cluster_proof *proof = &cluster->proof;
    if (result != RESERVATION_PATH_LACKS_KEY)
        proof->has_stray_path = result == RESERVATION_PATH_ASTRAY;
    if (action != RESERVATION_CHECK)
        return;
    if (result == 0 || result == -ENOENT)
        note_member(cluster, result == 0);
    else
        proof->is_missing = false; // without a reservation it needs no key
    if (result != -EBADE)
        proof->keyless_ns = 0;
    if (!is_failure(result))
        proof->error_count = 0;
    else if (!presence_is_stalled(cluster->presence))
        proof->error_count++;
    proof->error = result;
}

// A lease counts from the submission of the heartbeat that extended it.
void cluster_proof_own_key(struct cluster *cluster, int result)
{
    struct cluster_proof *proof = &cluster->proof;
    struct heartbeat_status status;
    heartbeat_status_get(presence_heartbeat(cluster->presence), &status);
    if (result != -ENOENT)
        proof->keyless_ns = 0;
    else if (proof->keyless_ns == 0)
        proof->keyless_ns = environment_boot_ns(cluster->config.environment);
    else if (status.lease_until_ns >= proof->keyless_ns + cluster->config.lease.lease_ns)
        cluster_fail(cluster, -ERROR_SHARED_IDENTITY,
                     "the LUN accepts this node's writes without its key");
}

// --- the report ----------------------------------------------------------------------------------

static const struct cluster_peer *find_keyless(const struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->peer_count; i++) {
        if ((cluster->peers[i].is_keyless || cluster->peers[i].is_twin) &&
            cluster->peers[i].is_in_view)
            return &cluster->peers[i];
    }
    return NULL;
}

static bool allows_lease(const struct cluster *cluster)
{
    return cluster->config.allows_lease &&
           (cluster->presence == NULL || !presence_is_unbounded(cluster->presence));
}

void cluster_fence_means_to_text(const struct cluster *cluster, struct text *text)
{
    bool is_proven = cluster->proof.error_count < ERRORS_MAX && find_keyless(cluster) == NULL;
    fence_means_to_text(cluster->fence, is_proven, allows_lease(cluster), text);
}

static struct text *new_line(struct text *text)
{
    text_add(text, "%s", text->length > 0 ? "\n" : "");
    return text;
}

static void warn_of_reservations(const struct cluster *cluster, struct text *text)
{
    const struct cluster_proof *proof = &cluster->proof;
    const struct cluster_peer *keyless = find_keyless(cluster);
    if (cluster->keys.is_unreserved)
        text_add(text, "the LUN is not reserved until all members have registered their keys: a "
                       "node that was fenced earlier can write to it");
    if (keyless != NULL)
        text_add(
            new_line(text),
            "%s has no identity of its own on the LUN and cannot be fenced: it shares its NVMe "
            "host ID or iSCSI name with another host",
            cluster_node_name(cluster, keyless->node.node_id));
    if (proof->error_count >= ERRORS_MAX && proof->error == -EBADE)
        text_add(new_line(text), "a LUN has lost this node's key, or other software has reserved "
                                 "it: this node cannot fence by reservation");
    else if (proof->error_count >= ERRORS_MAX)
        text_add(new_line(text),
                 "reservation commands fail (%s): this node cannot fence by reservation",
                 error_text(proof->error));
    if (proof->has_stray_path)
        text_add(new_line(text), "a path of the multipath map leads to another LUN: remove it");
}

void cluster_fence_warning_to_text(const struct cluster *cluster, struct text *text)
{
    if (cluster_reservations_are_on(cluster)) {
        warn_of_reservations(cluster, text);
        return;
    }
    if (cluster->reservation_key != 0)
        text_add(text, "fencing by reservation is off because another node has no key on the LUN: "
                       "run lunfs nodes there");
    else if (cluster->reservation_refusal == RESERVATION_CANNOT_PREEMPT)
        text_add(text, "fencing by reservation is off because the LUN rejects the command that "
                       "removes a key: mount with fence=COMMAND and reservations=off");
    else if (cluster->reservation_refusal != 0)
        text_add(text,
                 "fencing by reservation is off because the LUN refused this node's key (%s): "
                 "enable persistent reservations on the array, or mount with reservations=off",
                 error_text(cluster->reservation_refusal));
    if (!allows_lease(cluster) && !cluster->config.has_fence_command)
        text_add(new_line(text), FENCE_NONE_IS_SAFE);
}

// What holds from the start is in the mount's own messages.
void cluster_proof_tick(struct cluster *cluster)
{
    struct cluster_proof *proof = &cluster->proof;
    const char *name = cluster->config.device->name;
    TEXT(now, sizeof(proof->reported));
    if (!cluster->runs || cluster->is_closing)
        return;
    cluster_fence_warning_to_text(cluster, &now);
    bool is_news = proof->has_begun && strcmp(now.bytes, proof->reported) != 0;
    for (const char *line = now.bytes; is_news && *line != '\0';) {
        int length = (int)strcspn(line, "\n");
        if (memmem(proof->reported, strlen(proof->reported), line, (size_t)length) == NULL)
            log_event(cluster->config.log, LOG_LEVEL_WARNING, 0, "fence.weak", "%s: %.*s", name,
                      length, line);
        line += length + (line[length] != '\0');
    }
    if (is_news && now.length == 0)
        log_event(cluster->config.log, LOG_LEVEL_NOTICE, 0, "fence.ok",
                  "%s: a failed host can be fenced again", name);
    proof->has_begun = true;
    text_copy(proof->reported, sizeof(proof->reported), now.bytes);
}
