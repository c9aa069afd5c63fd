// SPDX-License-Identifier: Apache-2.0
// One victim being fenced; what the ways to fence share. Included by fence*.c alone.
//
// A way to fence has four verbs: begin, end (also half-way), an answer that may prove it, and a
// line for people.
#pragma once

#include <sys/queue.h>

#include "fs/cluster/fencing/fence.h"

enum fence_reservation_state {
    RESERVATION_IDLE,
    RESERVATION_DELAYED, // or to be tried again
    RESERVATION_ASKED,
    RESERVATION_LANDING, // the key was gone, and the LUN cannot be drained
    RESERVATION_DRAINED, // a later heartbeat of this node is still to be acknowledged
};
enum fence_command_state { COMMAND_NONE, COMMAND_DELAYED, COMMAND_RUNNING };

struct fence_attempt {
    TAILQ_ENTRY(fence_attempt) link;
    struct fence *fence;
    const struct fence_config *config;
    struct fence_victim victim;
    uint32_t run_id;
    struct environment_timer command_timer; // delayed, or to be tried again
    enum fence_command_state command_state;
    uint32_t command_failures;
    bool lease_was_aborted;
    uint64_t reservation_key; // ours; 0: they are not used
    struct environment_timer reservation_timer;
    enum fence_reservation_state reservation_state;
    uint32_t reservation_failures, drain_failures;
    bool is_key_gone; // the next request only drains
    uint64_t drained_ns;
};

// fence_reservation.c: the victim's key on the LUN.
void fence_reservation_begin(struct fence_attempt *attempt, uint64_t key);
void fence_reservation_end(struct fence_attempt *attempt);
// The guard's answer, 0 or -errno.
void fence_reservation_answered(struct fence_attempt *attempt, int result);
bool fence_reservation_is_over(const struct fence_attempt *attempt);
void fence_reservation_to_text(const struct fence_attempt *attempt, struct text *text);

// fence.c: the victim is fenced; ends the attempt.
void fence_attempt_proved(struct fence_attempt *attempt, enum fence_method method);

// fence_lease.c: poison note and lease.
void fence_lease_begin(struct fence_attempt *attempt);
void fence_lease_end(struct fence_attempt *attempt);
bool fence_lease_is_over(struct fence_attempt *attempt);
void fence_lease_to_text(const struct fence_attempt *attempt, struct text *text);

// fence_command.c: an external command, run by the guard.
void fence_command_begin(struct fence_attempt *attempt);
void fence_command_end(struct fence_attempt *attempt);
bool fence_command_answered(struct fence_attempt *attempt, uint32_t status);
void fence_command_to_text(const struct fence_attempt *attempt, struct text *text);
