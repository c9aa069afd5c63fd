// SPDX-License-Identifier: Apache-2.0
// The LUN itself fences the victim (rule 50). This needs no clock on the victim's host:
//
//   n1   preempts n2's key ─ drains the LUN ─ writes a heartbeat ─ fenced ─ replay ...
//   n2   frozen, with its clocks ··············· wakes, its lease looks valid, writes ─► refused
//
// The key may be gone already: another survivor preempted it and died, or n2's host has registered
// its next incarnation. The fence then drains the LUN without a preempt. If the LUN cannot be
// drained, the fence waits for this host's command timeout. A key that was already missing while
// the victim wrote is no such case, and proves nothing (rule 77).
//
// The heartbeat covers writes that a target has lost track of, such as those of a session that it
// is closing: they entered the back end before it.
#include <errno.h>
#include <string.h>

#include "base/block/reservation.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/sabotage.h"
#include "fs/cluster/fencing/fence_attempt.h"
#include "fs/cluster/fencing/heartbeat.h"

#define RESERVATION_RETRY_NS ((uint64_t)1000 * 1000 * 1000)
#define RESERVATION_YIELD_NS ((uint64_t)500 * 1000 * 1000)
enum { DRAIN_FAILURES_MAX = 10 };

static void arm(struct fence_attempt *attempt, enum fence_reservation_state state, uint64_t in_ns)
{
    struct environment *environment = attempt->config->environment;
    attempt->reservation_state = state;
    environment_timer_arm(environment, &attempt->reservation_timer,
                          environment_boot_ns(environment) + in_ns);
}

static void ask(struct fence_attempt *attempt)
{
    const struct fence_config *config = attempt->config;
    const struct fence_victim *victim = &attempt->victim;
    struct guard_message request = {
        .type = GUARD_RESERVATION,
        .id = attempt->run_id,
        .status = attempt->is_key_gone ? RESERVATION_DRAIN : RESERVATION_SHUT_OUT,
        .node_id = victim->node_id,
        .slot = victim->slot,
        .incarnation = victim->incarnation,
        .key = attempt->reservation_key,
        .victim_key = reservation_key(victim->node_id, victim->incarnation),
    };
    memcpy(request.name, victim->name, sizeof(request.name));
    attempt->reservation_state = RESERVATION_ASKED;
    int result = guard_message_send(config->guard_socket, &request);
    if (result != 0)
        fence_reservation_answered(attempt, result);
}

static void wait_for_heartbeat(struct fence_attempt *attempt)
{
    attempt->reservation_state = RESERVATION_DRAINED;
    attempt->drained_ns = environment_boot_ns(attempt->config->environment);
}

static void timer_fires(struct environment_timer *timer)
{
    struct fence_attempt *attempt =
        (struct fence_attempt *)(void *)((char *)timer -
                                         offsetof(struct fence_attempt, reservation_timer));
    if (attempt->reservation_state == RESERVATION_LANDING) {
        wait_for_heartbeat(attempt);
        return;
    }
    ask(attempt);
    if (attempt->reservation_state == RESERVATION_ASKED && SABOTAGE(reservation_unanswered))
        fence_attempt_proved(attempt, FENCE_METHOD_RESERVATION);
}

// Rule 26: of two nodes that are cut apart the one that yields gives the other the first try, and
// learns from the LUN if it has lost. The LUN lets only one of them win, so the delay need not
// cover the I/O bound.
void fence_reservation_begin(struct fence_attempt *attempt, uint64_t key)
{
    attempt->reservation_key = key;
    attempt->reservation_timer.fire = timer_fires;
    arm(attempt, RESERVATION_DELAYED, attempt->victim.yields ? RESERVATION_YIELD_NS : 0);
}

void fence_reservation_end(struct fence_attempt *attempt)
{
    if (attempt->reservation_key != 0)
        environment_timer_disarm(attempt->config->environment, &attempt->reservation_timer);
}

// A founder has drained the LUN of all other hosts' writes. Those of its own host have ended, or
// were sent before the host started.
static uint64_t landing_ns(const struct fence_attempt *attempt)
{
    uint64_t command_ns = attempt->config->command_ns;
    uint64_t uptime_ns = environment_boot_ns(attempt->config->environment);
    if (!attempt->victim.was_cleared)
        return command_ns;
    return uptime_ns < command_ns ? command_ns - uptime_ns : 0;
}

static void wait_for_landing(struct fence_attempt *attempt, int why)
{
    uint64_t wait_ns = landing_ns(attempt);
    if (wait_ns > 0)
        log_warning(attempt->config->log,
                    "the key of %s was removed, but the LUN cannot confirm that its writes have "
                    "completed (%s): waiting %llu s for the command timeout",
                    attempt->victim.name, strerror(-why),
                    (unsigned long long)((wait_ns + 999999999) / 1000000000));
    arm(attempt, RESERVATION_LANDING, wait_ns);
}

static void try_again(struct fence_attempt *attempt, int why)
{
    if (attempt->reservation_failures++ == 0)
        log_event(attempt->config->log, LOG_LEVEL_WARNING, 0, "node.fence-failed",
                  "fencing %s by reservation failed: %s: retrying", attempt->victim.name,
                  strerror(-why));
    attempt->is_key_gone = false; // it may be back
    arm(attempt, RESERVATION_DELAYED, RESERVATION_RETRY_NS);
}

static bool cannot_drain(struct fence_attempt *attempt, int result)
{
    return result == -EOPNOTSUPP ||
           (result == -EIO && ++attempt->drain_failures >= DRAIN_FAILURES_MAX);
}

void fence_reservation_answered(struct fence_attempt *attempt, int result)
{
    if (result == 0) {
        wait_for_heartbeat(attempt);
    } else if (result == -EBADE) {
        attempt->reservation_state = RESERVATION_IDLE;
        attempt->config->shut_out(attempt->config->context);
    } else if (result == -ENOENT && attempt->victim.wrote_without_key) {
        attempt->reservation_state = RESERVATION_IDLE;
        log_event(attempt->config->log, LOG_LEVEL_ERROR, ERROR_SHARED_IDENTITY, "node.fence-failed",
                  "%s cannot be fenced by reservation, because it wrote without a key of its own: "
                  "power it off and run lunfs fence confirm",
                  attempt->victim.name);
    } else if (result == -ENOENT && !attempt->is_key_gone) {
        attempt->is_key_gone = true;
        arm(attempt, RESERVATION_DELAYED, 0);
    } else if (attempt->is_key_gone && cannot_drain(attempt, result)) {
        wait_for_landing(attempt, result);
    } else {
        try_again(attempt, result);
    }
}

// A lease counts from the submission of the heartbeat that extended it.
bool fence_reservation_is_over(const struct fence_attempt *attempt)
{
    struct heartbeat_status status;
    if (attempt->reservation_state != RESERVATION_DRAINED)
        return false;
    heartbeat_status_get(attempt->config->heartbeat, &status);
    return status.lease_until_ns >= attempt->drained_ns + attempt->config->lease_ns;
}

void fence_reservation_to_text(const struct fence_attempt *attempt, struct text *text)
{
    if (attempt->reservation_key == 0 || attempt->reservation_state == RESERVATION_IDLE)
        return;
    text_add(text, " by reservation");
    if (attempt->reservation_failures > 0)
        text_add(text, " (failed attempts: %u)", attempt->reservation_failures);
    if (attempt->is_key_gone || attempt->reservation_state == RESERVATION_DRAINED)
        text_add(text, ", waiting for its last writes to complete");
}
