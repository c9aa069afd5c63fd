// SPDX-License-Identifier: Apache-2.0
#include "fs/maps/work_slice.h"

#include <errno.h>

#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/structures/inode.h"
#include "fs/structures/transaction.h"

// Every guest waits for a freeze. Other requests could come so often that no slice got beyond its
// reads, so they wait for its first change.
static bool is_wanted(const struct work_slice *slice)
{
    for (size_t i = 0; i < slice->locks->count; i++) {
        bool is_freeze = slice->locks->entries[i].name.type == LOCK_FREEZE;
        if ((is_freeze || slice->has_advanced) &&
            cluster_lock_is_wanted(slice->locks->entries[i].lock))
            return true;
    }
    return false;
}

int work_slice_pause(struct inode *inode, bool has_advanced)
{
    struct work_slice *slice = inode->slice;
    if (slice != NULL) {
        slice->step_count++;
        slice->has_advanced |= has_advanced;
        if ((slice->must_end != NULL && slice->must_end(slice)) || is_wanted(slice))
            return -ERESTART;
    }
    transaction_pause(inode->volume);
    return 0;
}
