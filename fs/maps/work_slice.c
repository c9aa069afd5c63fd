// SPDX-License-Identifier: Apache-2.0
#include "fs/maps/work_slice.h"

#include <errno.h>

#include "base/sabotage.h"
#include "fs/locks/freeze_gate.h"
#include "fs/locks/lock_statistics.h"
#include "fs/locks/lock_types.h"
#include "fs/structures/inode.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

// Every guest waits for a freeze. Other requests could come so often that no slice got beyond its
// reads, so they wait for its first change.
static bool is_wanted(const struct work_slice *slice)
{
    for (size_t i = 0; i < slice->locks->count && !SABOTAGE(slice_keeps_locks); i++) {
        bool is_freeze = slice->locks->entries[i].name.type == LOCK_FREEZE;
        if ((is_freeze || slice->has_advanced) &&
            cluster_lock_is_wanted(slice->locks->entries[i].lock))
            return true;
    }
    return false;
}

int work_slice_step(struct work_slice *slice, struct volume *volume, bool has_advanced)
{
    if (slice != NULL) {
        slice->step_count++;
        slice->has_advanced |= has_advanced;
        if ((slice->must_end != NULL && slice->must_end(slice)) || is_wanted(slice))
            return -ERESTART;
    }
    transaction_pause(volume);
    return 0;
}

int work_slice_pause(struct inode *inode, bool has_advanced)
{
    return work_slice_step(inode->slice, inode->volume, has_advanced);
}

struct lock_set work_slice_freeze_lock(struct volume *volume)
{
    return (struct lock_set){
        .entries = {{lock_name_freeze(), LOCK_SHARED, volume->freeze_gate->lock}}, .count = 1};
}

enum { FINAL_STEPS_MAX = 64, FINAL_WAIT_NS = 100 * 1000 * 1000 };

static uint64_t group_wait_ns(const struct volume *volume)
{
    return lock_table_statistics(volume->locks)->types[LOCK_AG].wait_ns;
}

struct final_steps final_steps_begin(const struct volume *volume, uint64_t step_count)
{
    return (struct final_steps){step_count + (volume->is_restarting ? 1 : FINAL_STEPS_MAX),
                                group_wait_ns(volume) + FINAL_WAIT_NS};
}

bool final_steps_are_over(const struct final_steps *steps, const struct volume *volume,
                          uint64_t step_count)
{
    return step_count >= steps->end_count || group_wait_ns(volume) >= steps->end_wait_ns;
}
