// SPDX-License-Identifier: Apache-2.0
#include "fs/cluster/fencing/lease.h"

#include <string.h>

#include "base/sabotage.h"
#include "fs/format/format.h"

struct lease_config lease_config_of(uint64_t lease_ns, uint64_t io_max_ns)
{
    return (struct lease_config){
        .beat_ns = lease_ns / 5,
        .lease_ns = lease_ns,
        .drift_ns = lease_ns / 10,
        .io_max_ns = io_max_ns,
    };
}

struct lease_config lease_config_default(uint64_t io_max_ns)
{
    return lease_config_of(5000000000u, io_max_ns);
}

uint64_t lease_probe_window_ns(const struct lease_config *config)
{
    return config->lease_ns / 2;
}

uint32_t lease_published_io_max_ms(const struct lease_config *config)
{
    uint64_t ms = (config->io_max_ns + 999999) / 1000000;
    if (config->is_unbounded || ms >= HEARTBEAT_IO_UNBOUNDED)
        return HEARTBEAT_IO_UNBOUNDED;
    return ms > 0 ? (uint32_t)ms : 1;
}

// --- the holder's side -----------------------------------------------------------------------

void lease_init(struct lease *lease, const struct lease_config *config)
{
    *lease = (struct lease){.lease_ns = config->lease_ns};
}

void lease_beat_acknowledged(struct lease *lease, uint64_t submitted_ns, uint64_t acknowledged_ns)
{
    lease->submitted_ns = SABOTAGE(lease_from_reply) ? acknowledged_ns : submitted_ns;
}

bool lease_has_run_out(struct lease *lease, uint64_t now_ns)
{
    // 0: none was ever held, so none can have run out.
    if (lease->until_ns != 0 && now_ns >= lease->until_ns && !lease->is_renewable &&
        !SABOTAGE(lease_revives))
        lease->is_over = true;
    return lease->is_over;
}

bool lease_extend(struct lease *lease, uint64_t read_submitted_ns, uint64_t now_ns)
{
    if (lease_has_run_out(lease, now_ns))
        return false;
    // A read that began before the beat may have missed a note that a fencer wrote in between.
    if (lease->submitted_ns == 0 || read_submitted_ns < lease->submitted_ns)
        return false;
    uint64_t until_ns = lease->submitted_ns + lease->lease_ns;
    lease->submitted_ns = 0;
    if (until_ns <= lease->until_ns || until_ns <= now_ns)
        return false; // this round took longer than L: it moved nothing
    lease->until_ns = until_ns;
    return true;
}

bool lease_is_valid(const struct lease *lease, uint64_t now_ns)
{
    return !lease->is_over && now_ns < lease->until_ns;
}

void lease_end(struct lease *lease)
{
    lease->is_over = true;
}

// --- watching another slot -------------------------------------------------------------------

void lease_watch_init(struct lease_watch *watch)
{
    memset(watch, 0, sizeof(*watch));
}

struct lease_config lease_config_of_peer(const struct lease_config *own,
                                         const struct lease_sighting *sighting)
{
    struct lease_config peer = *own;
    if (!sighting->is_valid || sighting->state == HEARTBEAT_FREE || SABOTAGE(fence_own_lease))
        return peer;
    if (sighting->lease_ms != 0) {
        peer.lease_ns = (uint64_t)sighting->lease_ms * 1000000;
        peer.drift_ns = peer.lease_ns / 10;
    }
    if (sighting->io_max_ms == 0 || SABOTAGE(fence_own_io_bound))
        return peer;
    peer.is_unbounded = sighting->io_max_ms == HEARTBEAT_IO_UNBOUNDED;
    if (!peer.is_unbounded)
        peer.io_max_ns = (uint64_t)sighting->io_max_ms * 1000000;
    return peer;
}

static bool sighting_equal(const struct lease_sighting *a, const struct lease_sighting *b)
{
    return a->is_valid == b->is_valid && a->incarnation == b->incarnation && a->beat == b->beat &&
           a->version == b->version && a->state == b->state && a->node_id == b->node_id;
}

bool lease_watch_observe(struct lease_watch *watch, const struct lease_sighting *sighting,
                         uint64_t submitted_ns, uint64_t completed_ns)
{
    bool is_first = watch->changed_ns == 0;
    watch->seen_ns = submitted_ns;
    if (!is_first && sighting_equal(&watch->last, sighting))
        return false;
    watch->last = *sighting;
    if (sighting->is_valid)
        watch->last_valid = *sighting;
    watch->changed_ns = completed_ns;
    if (!is_first)
        watch->change_count++;
    return true;
}

uint64_t lease_watch_silent_ns(const struct lease_watch *watch)
{
    if (watch->changed_ns == 0 || watch->seen_ns < watch->changed_ns)
        return 0;
    return watch->seen_ns - watch->changed_ns;
}

// --- fencing by lease ------------------------------------------------------------------------

void lease_fence_init(struct lease_fence *fence, uint64_t incarnation)
{
    *fence = (struct lease_fence){.incarnation = incarnation};
}

void lease_fence_note_durable(struct lease_fence *fence, uint64_t now_ns)
{
    fence->note_durable_ns = now_ns;
}

// How long after its start a write may still land.
static uint64_t landing_ns(const struct lease_config *config)
{
    return SABOTAGE(landing_not_awaited) ? 0 : config->io_max_ns;
}

uint64_t lease_silence_ns(const struct lease_config *config)
{
    if (SABOTAGE(fence_wait_short))
        return config->lease_ns / 2;
    return config->lease_ns + config->drift_ns + landing_ns(config);
}

// The victim says itself that it has drained: 'stopped', or 'free' after a clean leave.
static bool victim_says_over(const struct lease_sighting *last, uint64_t incarnation)
{
    return last->incarnation == incarnation &&
           (last->state == HEARTBEAT_STOPPED || last->state == HEARTBEAT_FREE);
}

// When the victim's last write has landed, if its block does not change any more.
static uint64_t fence_over_ns(const struct lease_config *own, const struct lease_watch *watch,
                              uint64_t incarnation, uint64_t changed_ns, uint64_t note_ns)
{
    const struct lease_sighting *seen = &watch->last_valid;
    struct lease_config victim = lease_config_of_peer(own, seen);
    uint64_t silence_ns = lease_silence_ns(&victim), after_note_ns = 0;
    // The block shows the slot's previous user, so the victim has written no heartbeat yet. It
    // reads its mailbox first. If that read missed the note, it may still start a whole lease.
    if (seen->is_valid && seen->incarnation != incarnation)
        after_note_ns = silence_ns;
    else if ((!seen->is_valid || seen->io_max_ms != 0) && !SABOTAGE(fence_ignores_probe))
        after_note_ns = lease_probe_window_ns(&victim) + victim.drift_ns + landing_ns(&victim);
    uint64_t by_beat_ns = changed_ns + silence_ns, by_note_ns = note_ns + after_note_ns;
    return by_beat_ns > by_note_ns ? by_beat_ns : by_note_ns;
}

enum lease_fence_verdict lease_fence_judge(const struct lease_fence *fence,
                                           const struct lease_config *config,
                                           const struct lease_watch *watch)
{
    if (watch->changed_ns == 0)
        return LEASE_FENCE_WAITING;
    const struct lease_sighting *last = &watch->last;
    if (last->is_valid && victim_says_over(last, fence->incarnation))
        return LEASE_FENCE_DONE;
    bool is_another = last->is_valid && last->incarnation != fence->incarnation;
    if (is_another && last->state != HEARTBEAT_FREE)
        return LEASE_FENCE_ABORTED;
    if (fence->note_durable_ns == 0 || watch->seen_ns < fence->note_durable_ns)
        return LEASE_FENCE_WAITING;
    uint64_t over_ns =
        fence_over_ns(config, watch, fence->incarnation, watch->changed_ns, fence->note_durable_ns);
    return watch->seen_ns < over_ns ? LEASE_FENCE_WAITING : LEASE_FENCE_DONE;
}

uint64_t lease_fence_left_ns(const struct lease_fence *fence, const struct lease_config *config,
                             const struct lease_watch *watch, uint64_t now_ns)
{
    uint64_t from_ns = watch->changed_ns ? watch->changed_ns : now_ns;
    uint64_t note_ns = fence->note_durable_ns ? fence->note_durable_ns : now_ns;
    uint64_t over_ns = fence_over_ns(config, watch, fence->incarnation, from_ns, note_ns);
    return over_ns > now_ns ? over_ns - now_ns : 0;
}
