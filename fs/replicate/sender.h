// SPDX-License-Identifier: Apache-2.0
// The source's side. Both functions need the lock, note their outcome in the record, and return
// false with the reason in `source->why`.
#pragma once

#include "fs/replicate/states.h"

struct transfer {
    bool seeds, overwrites, ignores_vms, allows_empty; // the administrator's word
    bool precedes_handover;
    // Results.
    struct state_name state, base;
    uint64_t read_bytes, sent_bytes;
    bool has_resumed;
};

// Completes an interrupted transfer, if there is one, and then sends a new snapshot.
bool sender_run(struct replicated *source, struct transfer *transfer);
// Sends a last state, demotes the source and promotes the target; or does what is left of that.
bool sender_hand_over(struct replicated *source, struct transfer *transfer);
