// SPDX-License-Identifier: Apache-2.0
// A keeper's part in a move: it starts the mover or receives the machine, and then finds out whose
// the machine is (hypervisor/link/moving/hand_over.h). Until it knows, the guest stays
// frozen.
//
//   leaves    copies ─ the mover is done ───────────────────────────► the machine ends here
//                    ├ has failed, or is killed, before the offer ──► it goes on
//                    └ ... after it ─► asks for the disks ─┬─ ours ─► it goes on
//   arrives   all is received ───────►   again and again   └─ lost ─► it ends here
//
// Events MIGRATION tell how far it is, and with a "status" other than "active" how it has ended.
#pragma once

#include <pthread.h>

#include "hypervisor/link/moving/departure.h"
#include "hypervisor/link/moving/hand_over.h"

struct arrival;
struct keeper;

enum { KEEPER_MOVE_ANSWER = 512 }; // what whoever asked waits for (control_socket_config)

struct keeper_move {
    struct departure *departure; // shared with the mover; NULL: the machine does not leave
    pid_t mover;                 // 0: it has ended
    struct arrival *arrival;     // NULL: it does not arrive
    struct hand_over hand_over;  // of an arrival, which ends it when its guest runs
    pthread_t receiver;          // loads the arrival, and has it to itself meanwhile
    struct event *received;      // when it has ended; NULL: there is none
    struct event *timer;
    uint64_t ticket;
    uint64_t began_ns;     // CLOCK_MONOTONIC
    const char *cancelled; // why; NULL: it was not
    int cancel_code;
};

static inline bool keeper_move_is_under_way(const struct keeper_move *move)
{
    return move->departure != NULL || move->arrival != NULL;
}

static inline bool keeper_move_is_receiving(const struct keeper_move *move)
{
    return move->received != NULL;
}

// Commands, as handlers of control_socket_config (docs/reference/control-protocol.md has their
// arguments).
int keeper_migrate(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_save(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_snapshot(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_measure(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_cancel(struct keeper *keeper, struct json_object **result, const char **why);

// Before any mover: 0, or what a command answers if the VM cannot be copied just now.
int keeper_move_check(struct keeper *keeper, const char **why);
// Starts a mover, whose `*departure` the caller unmaps. 0, or what a command answers.
int keeper_move_fork(struct keeper *keeper, const struct departure_wish *wish,
                     struct departure **departure, pid_t *mover, const char **why);

// Prepares `move.hand_over` for `move.arrival`.
void keeper_move_expect(struct keeper *keeper);
// A life has begun for `move.arrival`. A thread loads it, which can take minutes.
void keeper_move_receive(struct keeper *keeper);
// In its place, if no VM process can begin: tells the source of a migration why.
void keeper_move_refuse(struct keeper *keeper, const struct text *why);
void keeper_move_hear_child(struct keeper *keeper);   // SIGCHLD
void keeper_move_hear_state(struct keeper *keeper);   // REPORT_RUNS, REPORT_PAUSED
void keeper_move_hear_trouble(struct keeper *keeper); // REPORT_DISK_GONE
void keeper_move_end(struct keeper *keeper);          // after a life
