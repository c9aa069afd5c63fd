// SPDX-License-Identifier: Apache-2.0
#include "fs/export/blockdev/blockdev_idle.h"

int blockdev_idle_next_look(const struct blockdev_idle *idle, bool is_owner, uint64_t now_ms)
{
    bool is_busy = is_owner && idle->was_used && !idle->is_idle;
    uint64_t due_ms =
        idle->looked_ms + (is_busy ? BLOCKDEV_IDLE_OWNER_LOOK_MS : BLOCKDEV_IDLE_LOOK_MS);
    return due_ms > now_ms ? (int)(due_ms - now_ms) : 0;
}

bool blockdev_idle_note(struct blockdev_idle *idle, bool has_user, uint64_t now_ms)
{
    idle->looked_ms = now_ms;
    idle->was_used |= has_user;
    if (!idle->is_idle)
        idle->since_ms = now_ms;
    idle->is_idle = !has_user;
    return idle->is_idle && now_ms - idle->since_ms >=
                                (idle->was_used ? BLOCKDEV_IDLE_USED_MS : BLOCKDEV_IDLE_UNUSED_MS);
}
