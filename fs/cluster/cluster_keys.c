// SPDX-License-Identifier: Apache-2.0
// Keeps this node's key on all paths of the LUN, and the LUN reserved (rules 51 and 52).
//
//   CHECK ─ all is well ─► again in 5 s, or REPAIR at once after a refused write
//     ├─ a path lacks the key ─► ADD_PATHS
//     ├─ the LUN has lost key and reservation ─► a clean mailbox ─► RESTORE
//     └─ the LUN has the key, but no reservation ─► FIND each member's key ─► RESERVE
//
// Reserving earlier would fence the members that have not restored their keys yet.
//
// ADD_PATHS and RESTORE register the key, and a fence may come just before their command arrives.
// So they run with the gate closed and no I/O in flight. The gate opens again only if the result
// shows that the key has not come back after a fence.
//
// One request is under way at a time. Nothing waits for it, so it cannot delay an unmount.
#include <errno.h>

#include "base/error.h"
#include "base/text.h"
#include "fs/admin/volume_start.h"
#include "fs/cluster/cluster_state.h"
#include "fs/volume/gated_device.h"

#define CHECK_NS ((uint64_t)5000 * 1000 * 1000)
#define SOON_NS  ((uint64_t)1000 * 1000 * 1000)

static uint64_t now_ns(const struct cluster *cluster)
{
    return environment_boot_ns(cluster->config.environment);
}

static uint64_t mailbox_rounds(const struct cluster *cluster)
{
    struct heartbeat_status status;
    heartbeat_status_get(presence_heartbeat(cluster->presence), &status);
    return status.mailbox_rounds;
}

static void plan(struct cluster *cluster, enum reservation_action action, uint64_t in_ns)
{
    cluster->keys.next = action;
    cluster->keys.next_ns = now_ns(cluster) + in_ns;
}

static void set_held(struct cluster *cluster, bool is_held)
{
    atomic_store(&cluster->config.volume->gate->is_held, is_held);
    gated_device_gate_moved(cluster->config.gated_device);
    gated_device_gate_moved(cluster->config.volume->recovery_device);
}

static bool has_io_in_flight(const struct cluster *cluster)
{
    const struct volume *volume = cluster->config.volume;
    return gated_device_in_flight(cluster->config.gated_device) > 0 ||
           gated_device_in_flight(volume->recovery_device) > 0 || cluster->keeps_claim ||
           volume_has_lane_io(volume);
}

static void postpone(struct cluster *cluster)
{
    plan(cluster, RESERVATION_CHECK, SOON_NS);
    set_held(cluster, false);
}

static void ask(struct cluster *cluster, enum reservation_action action, uint64_t other_key)
{
    struct guard_message request = {
        .type = GUARD_RESERVATION,
        .id = CLUSTER_KEYS_REQUEST,
        .status = action,
        .node_id = cluster_node_id(cluster),
        .incarnation = cluster->incarnation,
        .key = cluster->reservation_key,
        .victim_key = other_key,
        .lun = cluster->keys.seeks_own_key ? GUARD_FIRST_LUN : 0,
        .name = "this node",
    };
    if (guard_message_send(cluster->config.guard_socket, &request) == 0)
        cluster->keys.asked = action;
    else if (cluster->keys.seeks_own_key)
        cluster->keys.seeks_own_key = false;
    else if (action == RESERVATION_REPAIR) // without the helper, assume that the write was fenced
        cluster_shut_out(cluster);
    else if (atomic_load(&cluster->config.volume->gate->is_held))
        postpone(cluster);
}

// The reservation waits a second after the last key was found, so that its owner can verify it.
static void find_next_member(struct cluster *cluster)
{
    const struct membership_view *view = membership_view_get(cluster->membership);
    if (cluster->keys.member_index >= view->member_count) {
        plan(cluster, RESERVATION_RESERVE, SOON_NS);
        return;
    }
    const struct membership_member *member = &view->members[cluster->keys.member_index++];
    plan(cluster, RESERVATION_CHECK, SOON_NS);
    ask(cluster, RESERVATION_FIND, reservation_key(member->node_id, member->incarnation));
}

static void compare_next_member(struct cluster *cluster)
{
    uint64_t key = cluster_proof_uncompared_key(cluster);
    if (key != 0)
        ask(cluster, RESERVATION_IS_TWIN, key);
}

static void compared(struct cluster *cluster, int result)
{
    cluster_proof_compared(cluster, result);
    if (result == -ENOENT && !atomic_load(&cluster->config.volume->gate->has_conflict))
        compare_next_member(cluster);
}

static void note_state(struct cluster *cluster, int result)
{
    struct cluster_keys *keys = &cluster->keys;
    const char *name = cluster->config.device->name;
    if (result == -ENOKEY && !keys->is_unreserved)
        log_warning(cluster->config.log,
                    "%s: the LUN has lost its keys and its reservation, probably in a restart of "
                    "the array: restoring them",
                    name);
    if (result == 0 && keys->is_unreserved)
        log_notice(cluster->config.log, "%s: the LUN is reserved, with the keys of all members",
                   name);
    keys->is_unreserved = result != 0;
}

static void log_failure(struct cluster *cluster, int result)
{
    if (result != cluster->keys.logged_error && result != RESERVATION_PATH_ASTRAY)
        log_warning(cluster->config.log,
                    "%s: cannot register this node's key on a path to the LUN: %s: retrying",
                    cluster->config.device->name, error_text(result));
    cluster->keys.logged_error = result;
    cluster->keys.repair_ns = now_ns(cluster) + SOON_NS;
}

static void log_success(struct cluster *cluster)
{
    if (cluster->keys.was_refused)
        log_notice(cluster->config.log,
                   "%s: a write was refused, but this node is not fenced: its key is now "
                   "registered on all working paths",
                   cluster->config.device->name);
    cluster->keys.was_refused = false;
    cluster->keys.logged_error = 0;
}

// A periodic check may meet a LUN that is just joining or leaving the volume, so a missing key is
// looked for again on the first LUN. If it was preempted, the next heartbeat finds that out.
// -EPIPE: the helper is gone, so no path will get a key any more.
static void checked(struct cluster *cluster, enum reservation_action action, int result)
{
    cluster_proof_checked(cluster, action, result);
    bool is_well = result == 0;
    if (result == -ENOENT) // of another member
        result = 0;
    if (result == 0 || result == -ENOKEY || result == -ENOLCK)
        note_state(cluster, result);
    plan(cluster, RESERVATION_CHECK, is_well ? CHECK_NS : SOON_NS);
    if (action == RESERVATION_REPAIR && (result == -EBADE || result == -EPIPE)) {
        cluster_shut_out(cluster);
    } else if (result == RESERVATION_PATH_LACKS_KEY) {
        plan(cluster, RESERVATION_ADD_PATHS, 0);
        set_held(cluster, true);
    } else if (result == -ENOKEY) {
        cluster->keys.round_wanted = mailbox_rounds(cluster) + 2;
        plan(cluster, RESERVATION_RESTORE, 0);
    } else if (result == -ENOLCK) {
        cluster->keys.member_index = 0;
        find_next_member(cluster);
    } else if (result == 0) {
        log_success(cluster);
        compare_next_member(cluster);
    } else if (action == RESERVATION_CHECK && result == -EBADE) {
        cluster->keys.seeks_own_key = true;
        ask(cluster, RESERVATION_FIND, cluster->reservation_key);
    } else if (action != RESERVATION_CHECK && result != -EBADE) {
        if (action == RESERVATION_ADD_PATHS && result != -ENOLINK) // -ENOLCK would have come first
            note_state(cluster, 0);
        log_failure(cluster, result);
        plan(cluster, RESERVATION_CHECK, CHECK_NS); // each try pauses the I/O
    }
}

// -ETIMEDOUT and -EPIPE: the process that asked the LUN was killed, at an unknown step.
static void registered(struct cluster *cluster, enum reservation_action action, int result)
{
    if (result == RESERVATION_UNVERIFIED || result == -ETIMEDOUT || result == -EPIPE) {
        cluster_fail(cluster, -ERROR_SHUT_OUT, "verifying this node's key on a path");
        return;
    }
    set_held(cluster, false);
    if (action == RESERVATION_ADD_PATHS) {
        checked(cluster, action, result);
        return;
    }
    if (result != 0 && result != -EBADE)
        log_failure(cluster, result);
    plan(cluster, RESERVATION_CHECK, result == 0 ? 0 : SOON_NS);
}

static bool is_kept(const struct cluster *cluster)
{
    return cluster->reservation_key != 0 && cluster->presence != NULL && cluster->failure == 0;
}

void cluster_keys_answered(struct cluster *cluster, int result)
{
    enum reservation_action action = cluster->keys.asked;
    bool seeks_own_key = cluster->keys.seeks_own_key;
    cluster->keys.asked = 0;
    cluster->keys.seeks_own_key = false;
    if (!is_kept(cluster))
        return;
    if (seeks_own_key)
        cluster_proof_own_key(cluster, result);
    else if (action == RESERVATION_IS_TWIN)
        compared(cluster, result);
    else if (action == RESERVATION_CHECK || action == RESERVATION_REPAIR)
        checked(cluster, action, result);
    else if (action == RESERVATION_ADD_PATHS || action == RESERVATION_RESTORE)
        registered(cluster, action, result);
    else if (action == RESERVATION_FIND && result == 0)
        find_next_member(cluster);
    else
        plan(cluster, RESERVATION_CHECK, result == 0 ? 0 : SOON_NS);
}

static bool is_due(const struct cluster *cluster)
{
    const struct cluster_keys *keys = &cluster->keys;
    if (!cluster->runs || cluster->is_closing || !cluster_reservations_are_on(cluster))
        return false;
    if (keys->next == RESERVATION_RESTORE && mailbox_rounds(cluster) < keys->round_wanted)
        return false;
    return now_ns(cluster) >= keys->next_ns;
}

void cluster_keys_tick(struct cluster *cluster)
{
    struct cluster_keys *keys = &cluster->keys;
    struct gate *gate = cluster->config.volume->gate;
    if (!is_kept(cluster) || keys->asked != 0)
        return;
    if (atomic_load(&gate->is_held)) {
        volume_recall_routes(cluster->config.volume);
        if (!has_io_in_flight(cluster))
            ask(cluster, keys->next, 0);
    } else if (now_ns(cluster) >= keys->repair_ns && atomic_exchange(&gate->has_conflict, false)) {
        keys->was_refused = true;
        ask(cluster, RESERVATION_REPAIR, 0);
    } else if (is_due(cluster) && keys->next == RESERVATION_RESTORE) {
        set_held(cluster, true);
    } else if (is_due(cluster)) {
        bool checks = keys->next == 0 || keys->next == RESERVATION_CHECK;
        ask(cluster, checks ? RESERVATION_CHECK : keys->next,
            checks ? cluster_proof_next_key(cluster) : 0);
    }
}
