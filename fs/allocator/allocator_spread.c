// SPDX-License-Identifier: Apache-2.0
#include "fs/allocator/allocator_spread.h"

#include <errno.h>

#include "fs/allocator/allocator_group.h"
#include "fs/format/spread_copies.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

static int check_place(struct volume *volume, uint32_t ag, struct cluster_lock *lock)
{
    struct allocator_group *group;
    int result = allocator_group_load(volume->allocator, ag, lock, &group);
    if (result != 0)
        return result;
    if (!spread_copy_is_reserved(&volume->geometry, ag,
                                 (const struct ag_header_disk *)group->header->bytes))
        return -ENOSPC;
    // The block may have come back in a transaction that a crash would still undo.
    return group->busy_block_count > 0 ? journal_sync(volume->journal) : 0;
}

int allocator_with_spread_place(struct volume *volume, uint32_t ag,
                                int (*write)(struct volume *volume, uint32_t ag))
{
    struct cluster_lock *lock;
    int result = allocator_map_hold_unused(volume, ag, 0, &lock);
    if (result != 0)
        return result;
    if (lock == NULL) {
        lock = cluster_lock_get(volume->locks, lock_name_ag(ag));
        result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0);
        if (result != 0) {
            cluster_lock_put(lock);
            return result;
        }
        result = check_place(volume, ag, lock);
    }
    if (result == 0)
        result = write(volume, ag);
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    return result;
}
