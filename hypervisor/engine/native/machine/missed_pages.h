// SPDX-License-Identifier: Apache-2.0
// The pages in which the memory of a lost standby may differ from the guest's (rule 85). The next
// standby needs only these, if it begins with that memory (kept_memory.h). So the log continues for
// a while, also through attempts that fail.
//
// For the machine's own thread. The bitmap is the harvest's `missed`.
#pragma once

#include <stdint.h>

struct machine;

// Zeroed: there are none.
struct missed_pages {
    uint64_t standby;  // the ID of its manifest
    uint64_t until_ms; // of CLOCK_MONOTONIC; they are kept beyond that while a mover works
};

// `unconfirmed`: the numbers of a checkpoint that it may or may not have.
void missed_pages_begin(struct machine *machine, uint64_t standby, const uint64_t *unconfirmed,
                        uint64_t count);
// They become the dirty pages, in the place of all that are in use.
void missed_pages_give(struct machine *machine);
void missed_pages_end(struct machine *machine); // again: nothing
