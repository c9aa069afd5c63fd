// SPDX-License-Identifier: Apache-2.0
// When a transient block export ends. Its manager may never say that it is not needed any more.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    BLOCKDEV_IDLE_LOOK_MS = 5000,
    BLOCKDEV_IDLE_OWNER_LOOK_MS = 60000, // the exit of its writer is noticed without a look
    BLOCKDEV_IDLE_USED_MS = 30000,
    BLOCKDEV_IDLE_UNUSED_MS = 300000, // a large VM can take minutes to start
};

// Begins zeroed. Times are those of one monotonic clock.
struct blockdev_idle {
    uint64_t looked_ms, since_ms;
    bool was_used, is_idle;
};

// The milliseconds until the device's users must be looked for again; 0: now.
int blockdev_idle_next_look(const struct blockdev_idle *idle, bool is_owner, uint64_t now_ms);
// Notes a look. True if the export is to end.
bool blockdev_idle_note(struct blockdev_idle *idle, bool has_user, uint64_t now_ms);
