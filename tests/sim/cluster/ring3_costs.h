// SPDX-License-Identifier: Apache-2.0
// What a simulated cluster costs at its size: `ring3-sim --costs --machines N`.
//
// The run has no random faults and the default lease. After the clients' work it measures a lock
// that goes from node to node, an idle cluster, the recovery of a node that loses power, and that
// node's next mount. It prints a row of the table in tests/bench/scale, and fails if a count is
// above what rule 72 allows.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct ring3;

// Of all nodes together. Each part of a run has the difference of two of these.
struct ring3_traffic {
    uint64_t lock_messages, membership_messages, lun_requests, ns;
};

struct ring3_costs {
    uint64_t lock_messages, membership_messages; // so far
    uint64_t hand_off_messages;
    struct ring3_traffic mounted; // the totals when all nodes had mounted
};

// Chooses the same timing and fence method for every seed.
void ring3_costs_plan(struct ring3 *ring3);
// Counts the messages of a frame that a node sends on a lock link.
void ring3_costs_note_frame(struct ring3 *ring3, const uint8_t *bytes, uint64_t length);
struct ring3_traffic ring3_costs_so_far(const struct ring3 *ring3);
// When all nodes are mounted and idle; leaves them so. False: the run has failed.
bool ring3_costs_measure(struct ring3 *ring3);
