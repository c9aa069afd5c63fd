// SPDX-License-Identifier: Apache-2.0
// This life's key on the LUN (base/block/reservation.h), where the LUN has persistent reservations.
//
//   founds   key registered ─► claim taken ─► all other keys cleared ─► claim still ours?
//   joins    key registered ─► has a slot ─► registered anew ─► first write
//   leaves   the key stays, until the machine's next mount replaces it
//
// Why it stays: with the last key the reservation would go, and whoever was cut off and stands
// still could wake after everybody has left, and write.
//
// Why a joiner does it twice: all nodes of a cluster start together, and the founder clears what it
// finds.
//
// Why the founder clears: whoever took the claim before and stood still since, with its machine,
// may wake and go on where it was. This machine, too, may have stood still before it cleared,
// while another founder took the claim: hence the second look at the claim.
//
// All members must have keys, or the reservation would shut some out: that is a feature of the view
// (fs/cluster/membership/membership.h), which the founder switches on and a joiner must have.
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/medium.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/cluster/cluster_state.h"
#include "fs/guard/guard.h"

enum { OWN_REQUEST = 0, EARLIER_LOOK_NS = 100 * 1000 * 1000 }; // fences' requests count from 1
enum { TRIES = 10, REGISTER_TRIES = 60, TRY_AGAIN_NS = 500 * 1000 * 1000 };
#define EARLIER_PATIENCE_NS ((uint64_t)60 * 1000 * 1000 * 1000)

static int send_request(struct cluster *cluster, enum reservation_action action, uint64_t key,
                        uint32_t lun)
{
    struct guard_message request = {
        .type = GUARD_RESERVATION,
        .id = OWN_REQUEST,
        .status = action,
        .node_id = cluster_node_id(cluster),
        .incarnation = cluster->incarnation,
        .key = action == RESERVATION_IS_TWIN ? 0 : key, // there is none yet
        .victim_key = action == RESERVATION_IS_TWIN ? key : 0,
        .lun = lun,
        .name = "this node",
    };
    return guard_message_send(cluster->config.guard_socket, &request);
}

// Of LUN number `lun` behind the first one; 0: of all. Waits for the answer.
static int ask_lun(struct cluster *cluster, enum reservation_action action, uint64_t key,
                   uint32_t lun)
{
    cluster->reservation_is_asked = true;
    int result = send_request(cluster, action, key, lun);
    while (result == 0 && cluster->reservation_is_asked && cluster->failure == 0)
        wait_queue_wait(cluster->config.environment->scheduler, &cluster->moved);
    if (result != 0 || cluster->reservation_is_asked)
        return result != 0 ? result : cluster->failure;
    return cluster->reservation_result;
}

// A path that has just failed, or a map that is being reloaded, is no reason to mount without a
// key.
static bool is_transient(int result)
{
    return result == -EAGAIN || result == -EBUSY || result == -ENOLINK || result == -ETIMEDOUT ||
           result == -EIO;
}

static bool serves_reads(struct cluster *cluster)
{
    void *block = block_buffer_new(BLOCK_BYTES);
    int result = block_device_read(cluster->config.device, cluster->config.environment->scheduler,
                                   0, block, BLOCK_BYTES);
    free(block);
    return result == 0 || medium_is_suspected(result);
}

// Waits out transient errors, and returns -ETIMEDOUT after the stall timeout. Some targets and
// adapters reject a command with the same errors for good. They are told from a fail-over by
// serving reads meanwhile: after `tries` such failures in a row the error is returned.
static int ask(struct cluster *cluster, enum reservation_action action, unsigned tries,
               uint64_t key)
{
    struct environment *environment = cluster->config.environment;
    uint64_t timeout_ns = cluster->config.lease.stall_timeout_ns;
    uint64_t until_ns =
        timeout_ns != 0 ? environment_boot_ns(environment) + timeout_ns : UINT64_MAX;
    unsigned rejections = 0;
    int result = ask_lun(cluster, action, key, 0);
    while (is_transient(result) && cluster->failure == 0 && !cluster->is_closing) {
        if (cluster->reservation_delay == 0)
            log_notice(cluster->config.log, "%s: a reservation command failed: %s: retrying",
                       cluster->config.device->name, error_text(result));
        cluster->reservation_delay = result;
        rejections = serves_reads(cluster) ? rejections + 1 : 0;
        if (rejections >= tries)
            break;
        if ((rejections == 0 || result == -ETIMEDOUT) &&
            environment_boot_ns(environment) >= until_ns) {
            result = -ETIMEDOUT;
            break;
        }
        environment_sleep(environment, TRY_AGAIN_NS);
        result = ask_lun(cluster, action, key, 0);
    }
    cluster->reservation_delay = 0;
    return result;
}

void cluster_reservation_wait_to_text(const struct cluster *cluster, struct text *text)
{
    if (cluster->reservation_delay != 0)
        text_add(text, "waiting for the LUN to accept a reservation command (%s)\n",
                 error_text(cluster->reservation_delay));
}

void cluster_guard_answered(struct cluster *cluster, const struct guard_message *message)
{
    if (message->type == GUARD_RESERVATION && message->id == CLUSTER_KEYS_REQUEST) {
        cluster_keys_answered(cluster, -(int)message->status);
        return;
    }
    bool is_own = message->type == GUARD_RESERVATION && message->id == OWN_REQUEST;
    if (!is_own && cluster->fence != NULL)
        fence_guard_answered(cluster->fence, message);
    if (!is_own)
        return;
    cluster->reservation_is_asked = false;
    cluster->reservation_result = -(int)message->status;
    wait_queue_wake_all(cluster->config.environment->scheduler, &cluster->moved);
}

// The LUN knows this machine and not its processes: what a dead mount left in a queue would be let
// in under our key.
//
//   worker 1   write ─► queue (no path) ····· killed                        lands: over what was
//   replayed others     its key is gone ── replayed                                ┊ worker 2
//   registers this machine anew ┘
static int wait_for_earlier(struct cluster *cluster)
{
    struct environment *environment = cluster->config.environment;
    uint64_t until_ns = environment_boot_ns(environment) + EARLIER_PATIENCE_NS;
    int result = guard_slots_idle_all(cluster->config.luns);
    if (result == -EAGAIN)
        log_notice(cluster->config.log, "%s: waiting for the I/O of an earlier mount to finish",
                   cluster->config.device->name);
    while (result == -EAGAIN && environment_boot_ns(environment) < until_ns &&
           cluster->failure == 0) {
        environment_sleep(environment, EARLIER_LOOK_NS);
        result = guard_slots_idle_all(cluster->config.luns);
    }
    if (result == -EAGAIN)
        log_error(cluster->config.log, 0,
                  "%s: cannot register a reservation key: another mount on this host uses the LUN "
                  "or has I/O in flight to it",
                  cluster->config.device->name);
    return result != 0 ? result : cluster->failure;
}

// A LUN that did not answer has not refused, so that is no reason for a weaker fence.
static int refused(struct cluster *cluster, int result)
{
    const char *name = cluster->config.device->name;
    const char *why =
        result == RESERVATION_CANNOT_PREEMPT ? "the LUN rejects PREEMPT" : error_text(result);
    if (result == -ENOLINK || result == -ETIMEDOUT) {
        log_error(cluster->config.log, 0, "%s: cannot register a key: no path to the LUN responds",
                  name);
        return result;
    }
    if (cluster->config.reservations == RESERVATIONS_ON) {
        log_error(cluster->config.log, 0,
                  "%s: no persistent reservation, which reservations=on requires: %s", name, why);
        return result;
    }
    log_warning(cluster->config.log, "%s: no persistent reservation: %s", name, why);
    cluster->reservation_refusal = result;
    return 0;
}

// Rule 77. Registering would replace the other node's key, and its writes would pass under ours.
// A LUN without reservations answers with an error, which the registration then reports.
static int refuse_twin(struct cluster *cluster)
{
    const char *own_name = cluster_node_name(cluster, cluster_node_id(cluster));
    for (uint32_t slot = 0; slot < cluster->survey.slot_count && cluster->failure == 0; slot++) {
        const struct heartbeat_content *user = &cluster->survey.slots[slot].heartbeat;
        if (!cluster->survey.slots[slot].is_in_use || user->node_id == 0 ||
            user->node_id == cluster_node_id(cluster) || strcmp(user->node_name, own_name) == 0)
            continue;
        int result = ask(cluster, RESERVATION_IS_TWIN, TRIES,
                         reservation_key(user->node_id, user->incarnation));
        if (result == -ENOENT)
            continue;
        if (result != 0)
            break;
        log_error(cluster->config.log, ERROR_SHARED_IDENTITY,
                  "%s: the LUN cannot tell this host from %s, so a fence would fail: give each "
                  "host its own /etc/nvme/hostid and hostnqn, or iSCSI initiator name",
                  cluster->config.device->name, user->node_name);
        return -ERROR_SHARED_IDENTITY;
    }
    return cluster->failure;
}

int cluster_reservation_register(struct cluster *cluster)
{
    uint64_t key = reservation_key(cluster_node_id(cluster), cluster->incarnation);
    if (cluster->config.reservations == RESERVATIONS_OFF || cluster->config.guard_socket < 0)
        return 0;
    int result = wait_for_earlier(cluster);
    if (result == 0)
        result = refuse_twin(cluster);
    if (result != 0)
        return result;
    result = ask(cluster, RESERVATION_REGISTER, REGISTER_TRIES, key);
    if (cluster->failure != 0)
        return cluster->failure;
    if (result != 0)
        return refused(cluster, result);
    cluster->reservation_key = key;
    atomic_store(&cluster->config.volume->gate->retries_conflicts, cluster->config.is_multipath);
    log_notice(cluster->config.log, "%s: registered with reservation key 0x%llx",
               cluster->config.device->name, (unsigned long long)key);
    return 0;
}

// A key has only the lowest byte of its node's id. Where another node shares that byte, this node's
// earlier keys cannot be told from the other's, and cluster_keys.c replaces them as paths return.
static enum reservation_action renewal(const struct cluster *cluster)
{
    const struct corosync_config *config = cluster->corosync_config;
    for (uint32_t i = 0; i < config->node_count; i++) {
        uint32_t other = config->nodes[i].node_id;
        if (other != config->node_id && (uint8_t)other == (uint8_t)config->node_id)
            return RESERVATION_REGISTER;
    }
    return RESERVATION_RENEW;
}

int cluster_reservation_renew(struct cluster *cluster)
{
    if (cluster->reservation_key == 0)
        return 0;
    int result = ask(cluster, renewal(cluster), TRIES, cluster->reservation_key);
    if (result != 0 && cluster->failure == 0)
        log_error(cluster->config.log, 0, "%s: no persistent reservation: %s",
                  cluster->config.device->name, error_text(result));
    return result;
}

// Keeps the claim meanwhile.
static int wait_for_writes(struct cluster *cluster, uint64_t until_ns)
{
    struct environment *environment = cluster->config.environment;
    int result;
    cluster->claim.wait =
        (struct claim_wait){"the LUN cannot confirm that earlier writes have completed", until_ns};
    do {
        environment_sleep(environment, cluster->config.lease.beat_ns);
        result = cluster->is_closing ? -ECANCELED : claim_beat(&cluster->claim);
    } while (result == 0 && environment_boot_ns(environment) < until_ns);
    cluster->claim.wait = (struct claim_wait){0};
    return result;
}

// Rule 50. A volume that was unmounted cleanly has no writes to wait for.
int cluster_reservation_clear(struct cluster *cluster)
{
    if (cluster->reservation_key == 0)
        return 0;
    int result = RESERVATION_UNDRAINED;
    for (unsigned i = 0; i < TRIES && result == RESERVATION_UNDRAINED; i++) {
        result = ask(cluster, RESERVATION_CLEAR, TRIES, cluster->reservation_key);
        if (result == RESERVATION_UNDRAINED && cluster->claim.was_cleanly_left)
            result = 0;
    }
    if (result != 0 && result != RESERVATION_UNDRAINED) {
        log_error(cluster->config.log, 0,
                  "%s: cannot clear the reservations of other hosts: %s (reservations=off mounts "
                  "without reservations)",
                  cluster->config.device->name, error_text(result));
        return result;
    }
    int confirmed = claim_confirm(&cluster->claim);
    if (confirmed != 0 || result == 0)
        return confirmed;
    uint64_t command_ns = cluster->config.command_ns;
    log_warning(cluster->config.log,
                "%s: the LUN rejects a reset, so it cannot confirm that other hosts' writes have "
                "completed: waiting %llu s for the command timeout",
                cluster->config.device->name, (unsigned long long)(command_ns / 1000000000));
    return wait_for_writes(cluster, environment_boot_ns(cluster->config.environment) + command_ns);
}

// As a fence does for a key that was gone already (fs/cluster/fencing/fence_reservation.c).
int cluster_reservation_drain(struct cluster *cluster)
{
    if (cluster->reservation_key == 0)
        return 0;
    int result = ask(cluster, RESERVATION_DRAIN, TRIES, cluster->reservation_key);
    if (result != -EOPNOTSUPP && result != -EIO)
        return result;
    // Clearing has drained the other hosts' writes. This host's were sent before it booted.
    return wait_for_writes(cluster, cluster->config.command_ns);
}

// --- LUNs that join a mounted volume ---------------------------------------------------------

// Whether this life may still be a member shows with its next beat, after which it uses the LUN
// (volume_adopt_proved).
int cluster_lun_joins(struct cluster *cluster, uint32_t number, int descriptor, bool is_new)
{
    int result = cluster->reservation_key != 0 ? guard_slots_idle(descriptor) : 0;
    if (result == 0)
        result = guard_slot_lock(descriptor, cluster_slot(cluster));
    if (result != 0 || cluster->reservation_key == 0)
        return result;
    result = ask_lun(cluster, RESERVATION_REGISTER, cluster->reservation_key, number);
    if (result == 0 && is_new)
        result = ask_lun(cluster, RESERVATION_CLEAR, cluster->reservation_key, number);
    if (result == RESERVATION_UNDRAINED) // no member has written to a new LUN
        result = 0;
    if (result != 0)
        cluster_lun_leaves(cluster, number);
    return result;
}

void cluster_lun_leaves(struct cluster *cluster, uint32_t number)
{
    if (cluster->reservation_key != 0 && cluster->failure == 0)
        ask_lun(cluster, RESERVATION_UNREGISTER, cluster->reservation_key, number);
}

// What sabotage does in place of ending.
static void register_again(void *argument)
{
    struct cluster *cluster = argument;
    ask(cluster, RESERVATION_REGISTER, TRIES, cluster->reservation_key);
    cluster_helper_ended(cluster);
}

void cluster_shut_out(struct cluster *cluster)
{
    if (SABOTAGE(reservation_conflict_retried) && !cluster->is_closing && cluster->failure == 0 &&
        !cluster->reservation_is_asked)
        cluster_helper_start(cluster, "register again", register_again, cluster);
    else if (!SABOTAGE(reservation_conflict_retried))
        cluster_fail(cluster, -ERROR_SHUT_OUT, "I/O was refused");
}

bool cluster_reservations_are_on(const struct cluster *cluster)
{
    return (membership_view_get(cluster->membership)->features & CLUSTER_FEATURE_RESERVATIONS) != 0;
}

void cluster_reservation_follow(struct cluster *cluster)
{
    if (cluster_reservations_are_on(cluster) && cluster->fence != NULL)
        fence_use_reservations(cluster->fence, cluster->reservation_key);
}

int cluster_reservation_check(struct cluster *cluster)
{
    if (cluster_reservations_are_on(cluster) || cluster->config.reservations != RESERVATIONS_ON)
        return 0;
    log_error(cluster->config.log, 0,
              "the cluster does not fence by reservations, which reservations=on requires: a "
              "mounted node has no reservation key (see lunfs nodes there)");
    return -ERROR_PEER_FEATURE;
}
