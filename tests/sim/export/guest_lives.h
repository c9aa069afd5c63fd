// SPDX-License-Identifier: Apache-2.0
// A guest with a thin disk outlives one worker after the other (rule 43). Several of its queues
// write, zero and flush, through the core and as lanes do, and snapshots are taken; a worker dies
// at any moment, also while it redeems receipts. Between two workers another file is written
// where there is free space. What was answered must be there for the next one. In the end the LUN
// loses its cache with a worker: then the disk may be old, and shows nothing of another file.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { GUEST_LIVES_FAILURE_BYTES = 200 };

// True: the history has failed, and `failure` says how.
bool guest_lives_run(uint64_t seed, char failure[GUEST_LIVES_FAILURE_BYTES]);
