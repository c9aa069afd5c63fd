// SPDX-License-Identifier: Apache-2.0
// Rival states (rule 11). When two rings in a row break at their last ACK, two nodes may install
// different successors of one state. A third has prepared both, and can follow only one:
//
//      n1                  n2                      n3
//      installs P1         prepares P1             absent
//      ── the ring breaks ──
//      absent              prepares P2             installs P2
//      ── the ring breaks ──
//      SYNC: P1            chooses P1, drops P2    absent
//      ── the ring breaks before n3 is dead ──
//      SYNC: P1            CHOICE, SYNC: P1        SYNC: P2, the highest generation
//
// P2 names n2 as a member, so P2 can never complete a round. With P2 as the base, n2 would end
// although it was in every ring. So a node that has dropped prepared states says so before each
// SYNC, and the later choice wins. The losers are expelled: they were absent from the ring of that
// choice, whose round would have declared them dead.
//
// A node that sees rivals sends no ACK, so the round cannot complete with different bases.
#include "base/sabotage.h"
#include "fs/cluster/membership/membership_machine.h"

void membership_choice_record(struct membership *self, bool is_complete)
{
    uint64_t dropped = 0;
    for (uint32_t i = 0; i < self->unsure_count; i++) {
        if (self->unsure[i]->generation > dropped)
            dropped = self->unsure[i]->generation;
    }
    self->choice = (struct membership_choice){0};
    if (dropped != 0 && !is_complete)
        self->choice = (struct membership_choice){dropped, self->ring.sequence};
}

void membership_choice_confirm(struct membership *self)
{
    if (self->choice.dropped_generation != 0)
        self->choice.ring_sequence = self->ring.sequence;
}

void membership_choice_send(struct membership *self)
{
    struct membership_message message = {.type = MEMBERSHIP_MESSAGE_CHOICE, .choice = self->choice};
    if (self->choice.dropped_generation != 0 && !SABOTAGE(merge_newest_view_wins))
        membership_send(self, &message);
}

enum side { SIDE_NONE, SIDE_BASE, SIDE_RIVAL, SIDE_COUNT };

static enum side side_of(const struct membership_member_process *process,
                         const struct membership_state *base)
{
    if (!process->is_expected || !process->sync->has_state)
        return SIDE_NONE;
    if (process->sync->state.generation == base->generation)
        return SIDE_BASE;
    bool has_dropped_base =
        process->choice.dropped_generation >= base->generation &&
        membership_state_has_member(base, process->id.node_id, process->sync->incarnation);
    return has_dropped_base ? SIDE_RIVAL : SIDE_NONE;
}

bool membership_choice_expels(struct membership *self, const struct membership_state *base)
{
    uint64_t chosen_in[SIDE_COUNT] = {0};
    for (uint32_t i = 0; i < self->process_count; i++) {
        const struct membership_member_process *process = &self->processes[i];
        enum side side = side_of(process, base);
        if (process->choice.ring_sequence > chosen_in[side])
            chosen_in[side] = process->choice.ring_sequence;
    }
    if (chosen_in[SIDE_RIVAL] == 0)
        return false;
    bool base_loses =
        chosen_in[SIDE_RIVAL] > chosen_in[SIDE_BASE] || SABOTAGE(merge_oldest_view_wins);
    for (uint32_t i = 0; i < self->process_count; i++) {
        if (side_of(&self->processes[i], base) == (base_loses ? SIDE_BASE : SIDE_RIVAL))
            membership_wish_expel(self, self->processes[i].id,
                                  "the other nodes installed a different view in its absence");
    }
    return true;
}
