// SPDX-License-Identifier: Apache-2.0
// Puts QEMU's migration under the judge of hypervisor/link/moving/convergence.h. QEMU itself stops
// the guest once the rest fits into the judge's pause, so only `is_stuck` is a verdict here.
#pragma once

#include "hypervisor/link/moving/convergence.h"

struct json_object;

// Zeroed, but for the judge.
struct rounds {
    struct convergence judge;
    uint64_t sync_count;
    uint64_t begun_ns, copied_before_bytes, due_bytes; // of the round that is under way
    unsigned throttle_percent;                         // the same
};

// `state` is an answer of query-migrate. True: a round has ended, and was judged.
bool rounds_look(struct rounds *rounds, struct json_object *state, uint64_t now_ns);
unsigned rounds_throttle_percent(struct json_object *state);
// The arguments of migrate-set-parameters that carry out the judge's decisions. `bytes_per_s` is 0
// without a limit.
struct json_object *rounds_parameters(const struct rounds *rounds, uint64_t bytes_per_s);
