// SPDX-License-Identifier: Apache-2.0
// The grace period of a member that has left corosync's group but still writes its heartbeat
// (rule 57). Its corosync is restarting, or its network is not back yet:
//
//   n3      corosync stops ............................ back in the group ── SYNC
//   n1, n2  START, no SYNC ── START ── START ── ... ─── START ────────────── SYNC ── same view
//
// A member that waits withholds its SYNC, so no view without n3 is installed. It also repeats
// START, which restarts every process's round timeout. Without that, a process that does not wait
// (a new mount, a shorter grace period) would expel the one that does.
//
// The wait ends at once when the heartbeat stops, when the member's guard reports that it has
// drained, or when any member asks to expel it.
#include "base/sabotage.h"
#include "fs/cluster/membership/membership_machine.h"

// Well below the shortest round timeout that another process may use.
#define START_INTERVAL_NS ((uint64_t)100 * 1000 * 1000)
// Any START serves all who wait. So members take turns by their slots, and the first one's START
// usually arrives before the next is due. Otherwise N members would cause N * N deliveries.
#define START_STAGGER_NS  ((uint64_t)3 * 1000 * 1000)

static bool has_drained(const struct membership *self, const struct membership_member *member)
{
    for (uint32_t i = 0; i < self->drained_count; i++) {
        if (self->drained[i].node_id == member->node_id &&
            self->drained[i].incarnation == member->incarnation)
            return true;
    }
    return false;
}

static bool deserves_grace(const struct membership *self, const struct membership_member *member)
{
    uint64_t slot = UINT64_C(1) << member->slot;
    if (member->is_leaving || (self->grace.denied_slots & slot) != 0 ||
        membership_member_is(member, self->config.self) ||
        membership_process_find(self, membership_member_process(member)) != NULL)
        return false;
    if (SABOTAGE(membership_grace_for_silent))
        return true;
    return (self->grace.beating_slots & slot) != 0 && !has_drained(self, member);
}

static uint64_t absent_slots(const struct membership *self)
{
    uint64_t slots = 0;
    if (!self->has_run || self->config.grace_ns == 0 || SABOTAGE(membership_no_grace))
        return 0;
    for (uint32_t i = 0; i < self->state->view.member_count; i++) {
        if (deserves_grace(self, &self->state->view.members[i]))
            slots |= UINT64_C(1) << self->state->view.members[i].slot;
    }
    return slots;
}

uint64_t membership_grace_ns(const struct membership *membership)
{
    const struct membership_config *config = &membership->config;
    return config->is_two_node && config->two_node_grace_ns != 0 ? config->two_node_grace_ns
                                                                 : config->grace_ns;
}

// Both halves of a two-node cluster wait for each other. The lower node id must fence first
// (rule 26), also when the two notice the cut at different times and their clocks drift.
static uint64_t grace_length_ns(const struct membership *self)
{
    const struct membership_member *leader = membership_state_leader(self->state);
    uint64_t grace_ns = membership_grace_ns(self);
    if (self->config.is_two_node && leader != NULL && leader->node_id < self->config.self.node_id)
        return grace_ns + grace_ns / 4;
    return grace_ns;
}

void membership_grace_reset(struct membership *self)
{
    self->grace.until_ns = 0;
    self->grace.awaited_slots = 0;
    self->grace.denied_slots = 0;
    self->grace.is_over_elsewhere = false;
}

// A side that has lost its half of a mirrored LUN can recover nobody. If it declared the other side
// dead, that one could not continue, and a fence command would power it off (rule 151):
//
//   n1, n2   quorum, no LUN   wait for n3 ·············································· fenced
//   n3       LUN, no quorum   I/O continues ·· sees no heartbeat ·· gets quorum ─ fences n1, n2
//
// So a node without the LUN leaves the decision to a member that has it. A joiner waits for nobody,
// and its SYNC says nothing.
static bool leaves_it_to_others(struct membership *self)
{
    const struct membership_view *view = &self->state->view;
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct membership_member_process *process =
            membership_process_find(self, membership_member_process(&view->members[i]));
        self->grace.is_over_elsewhere |= process != NULL && process->has_synced;
    }
    return self->grace.is_lun_away && !self->grace.is_over_elsewhere;
}

bool membership_grace_delays_sync(struct membership *self)
{
    struct membership_grace *grace = &self->grace;
    grace->awaited_slots = absent_slots(self);
    if (grace->awaited_slots == 0)
        return false;
    if (leaves_it_to_others(self) || grace->until_ns == 0)
        grace->until_ns = self->now_ns + grace_length_ns(self);
    if (self->now_ns >= grace->until_ns && !SABOTAGE(membership_grace_unbounded)) {
        grace->awaited_slots = 0;
        return false;
    }
    if (self->now_ns >= membership_grace_deadline_ns(self)) {
        grace->started_ns = self->now_ns;
        if (!SABOTAGE(membership_grace_round_idle))
            membership_round_start(self);
    }
    return true;
}

static uint32_t rank_by_slot(const struct membership *self)
{
    const struct membership_view *view = &self->state->view;
    uint32_t own_slot = 0, rank = 0;
    for (uint32_t i = 0; i < view->member_count; i++) {
        if (membership_member_is(&view->members[i], self->config.self))
            own_slot = view->members[i].slot;
    }
    for (uint32_t i = 0; i < view->member_count; i++) {
        uint32_t slot = view->members[i].slot;
        rank += slot < own_slot && (self->grace.awaited_slots >> slot & 1) == 0;
    }
    return rank;
}

uint64_t membership_grace_deadline_ns(const struct membership *self)
{
    if (self->grace.awaited_slots == 0 || self->round.phase != ROUND_SYNCING ||
        self->round.has_sent_sync)
        return UINT64_MAX;
    // The last START has not been delivered, so more would only queue up in corosync.
    if (self->grace.started_ns > self->round.began_ns)
        return UINT64_MAX;
    return self->round.began_ns + START_INTERVAL_NS + rank_by_slot(self) * START_STAGGER_NS;
}

static const struct membership_member *absent_member(const struct membership *self,
                                                     struct membership_process process)
{
    for (uint32_t i = 0; self->has_state && i < self->state->view.member_count; i++) {
        const struct membership_member *member = &self->state->view.members[i];
        if (membership_member_is(member, process) && membership_process_find(self, process) == NULL)
            return member;
    }
    return NULL;
}

bool membership_grace_covers(const struct membership *self, struct membership_process process)
{
    const struct membership_member *member = absent_member(self, process);
    return member != NULL && (self->grace.awaited_slots >> member->slot & 1) != 0;
}

void membership_grace_deny(struct membership *self, struct membership_process process)
{
    const struct membership_member *member = absent_member(self, process);
    if (member != NULL)
        self->grace.denied_slots |= UINT64_C(1) << member->slot;
}

uint64_t membership_awaited_slots(const struct membership *self)
{
    return membership_has_ended(self) ? 0 : self->grace.awaited_slots;
}

bool membership_lacks_quorum(const struct membership *self)
{
    return !membership_has_ended(self) && !self->is_lost && !membership_ring_is_quorate(self);
}

bool membership_reaches(const struct membership *self, const struct membership_member *member)
{
    return membership_process_find(self, membership_member_process(member)) != NULL;
}
