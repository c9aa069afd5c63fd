// SPDX-License-Identifier: Apache-2.0
// A guest's ring that outlives the processes that serve it: each may die at any moment, also in the
// middle of what it notes in the inflight region, and the next one goes on. The guest writes
// numbers to a disk, one at a time to each block.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { RING_LIVES_FAILURE_BYTES = 512 };

// One history. True if a request was lost, answered twice, or done without its effect on the disk:
// `failure` says which.
bool ring_lives_run(uint64_t seed, char failure[RING_LIVES_FAILURE_BYTES]);
