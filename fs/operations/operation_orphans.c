// SPDX-License-Identifier: Apache-2.0
// Working through a slot's orphan list, after its node died or left, or before ours goes to work:
// unlinked inodes are handed to the reaper, and the others to the workers of past_blocks.h. Those
// of another slot come to our list first, so that no two nodes work on one (rules 14 and 135).
#include <errno.h>
#include <sys/param.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/files/inode_free.h"
#include "fs/files/inode_table.h"
#include "fs/files/live_inode.h"
#include "fs/files/look_ahead.h"
#include "fs/files/past_blocks.h"
#include "fs/files/reaper.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

static const uint64_t list_patience_ns = 1000000000;

static int process_loaded(struct inode *inode)
{
    uint64_t number = inode->number, generation = inode_generation(inode);
    struct volume *volume = inode->volume;
    int result = inode_adopt_orphan(inode);
    if (result == 0 && inode_link_count(inode) > 0)
        past_blocks_resume(volume, number, generation);
    else if (result == 0)
        reaper_add(inode_table_reaper(volume), number, generation);
    return result;
}

static bool is_member(const struct volume *volume, uint32_t slot)
{
    return (volume->member_slots >> slot & 1) != 0;
}

// A node may have taken the slot since its list was read, and have put the inode there.
static int process_one(struct volume *volume, uint64_t number, uint64_t generation,
                       bool spares_members)
{
    struct inode inode;
    LOCK_SET(set);
    lock_set_add(&set, lock_name_inode(number), LOCK_EXCLUSIVE);
    int result = lock_set_acquire(&set, volume);
    if (result != 0)
        return result;
    result = live_inode_load_orphan(&inode, volume, number, generation);
    if (result == 0) {
        if (!spares_members || !is_member(volume, inode_orphan_slot(&inode)))
            result = process_loaded(&inode);
        inode_unload(&inode);
    }
    lock_set_release(&set);
    return result == -ESTALE ? 0 : result; // somebody was faster
}

// `is_stopped`: NULL unless the slot is merely unused.
static int process_list(struct volume *volume, uint32_t slot, const bool *is_stopped)
{
    uint64_t number = 0, generation;
    int first_error = 0;
    int result = transaction_check_writable(volume);
    if (result != 0 || SABOTAGE(orphans_forgotten))
        return result;
    while ((result = live_inode_next_orphan(volume, slot, number, &number, &generation)) == 0) {
        if (is_stopped != NULL && (*is_stopped || is_member(volume, slot)))
            return first_error;
        // One that cannot be processed does not keep the others.
        int processed = process_one(volume, number, generation, is_stopped != NULL);
        if (first_error == 0)
            first_error = processed;
        coroutine_pause(volume->scheduler);
        if (volume_check(volume) != 0)
            return volume_check(volume);
    }
    return result == -ENOENT ? first_error : result;
}

int operation_process_orphans(struct volume *volume, uint32_t slot)
{
    return process_list(volume, slot, NULL);
}

// A dead node keeps its list until it is recovered, so the lock is awaited only briefly. It then
// stays cached, and an empty list costs neither a message nor a read.
static int adopt_list(struct volume *volume, uint32_t slot, const bool *is_stopped)
{
    struct lock_name name = lock_name_orphans(slot);
    uint64_t number, generation;
    cluster_lock_prefetch(volume->locks, &name, 1, LOCK_SHARED, 0);
    look_ahead_wait_for_lock(volume, name,
                             environment_boot_ns(volume->environment) + list_patience_ns);
    struct cluster_lock *lock = cluster_lock_get(volume->locks, name);
    bool is_here = cluster_lock_is_cached(lock, LOCK_SHARED);
    cluster_lock_put(lock);
    int result = is_here ? live_inode_next_orphan(volume, slot, 0, &number, &generation) : -ENOENT;
    if (result != 0)
        return result == -ENOENT ? 0 : result;
    volume_look(volume); // what a file had may have become slots (fs/admin/volume_slots.h)
    return process_list(volume, slot, is_stopped);
}

uint64_t operation_adopt_orphans(struct volume *volume, uint64_t skipped_slots,
                                 const bool *is_stopped)
{
    uint64_t failed_slots = 0;
    for (uint32_t slot = 0; slot < volume->geometry.slot_count && !*is_stopped; slot++) {
        if (volume->member_slots == 0 || volume->options.read_only ||
            transaction_check_writable(volume) != 0 || !freeze_lets_write(volume->freeze))
            break;
        if (slot != volume->slot && !is_member(volume, slot) && (skipped_slots >> slot & 1) == 0 &&
            adopt_list(volume, slot, is_stopped) != 0)
            failed_slots |= UINT64_C(1) << slot;
    }
    return failed_slots;
}

// --- operations that lack space wait for this node's deletions -----------------------------------

// An attempt may take the locks of all groups, or stop a guest, so most of the time is the
// reaper's.
enum { PAUSE_PER_ATTEMPT = 3 };
static const uint64_t pause_ns_min = 20000000, pause_ns_max = 2000000000;

bool operation_reclaim(struct volume *volume)
{
    struct reaper *reaper = inode_table_reaper(volume);
    uint64_t added_count = reaper_added_count(reaper);
    return reaper_has_pending(reaper, added_count) &&
           reaper_wait(reaper, added_count, UINT64_MAX) == 0;
}

struct reclaim operation_reclaim_begin(struct volume *volume)
{
    return (struct reclaim){.freed_count = reaper_freed_count(inode_table_reaper(volume)),
                            .attempt_ns = environment_boot_ns(volume->environment)};
}

static int wait_for_reaper(struct volume *volume, const struct reclaim *reclaim)
{
    struct reaper *reaper = inode_table_reaper(volume);
    uint64_t now_ns = environment_boot_ns(volume->environment);
    uint64_t pause_ns = PAUSE_PER_ATTEMPT * (now_ns - reclaim->attempt_ns);
    uint64_t until_ns = now_ns + MIN(MAX(pause_ns, pause_ns_min), pause_ns_max);
    int result;
    do {
        result = reaper_wait(reaper, reclaim->added_count, until_ns);
        if (result == 0)
            reaper_wait_for_other_nodes(reaper, reclaim->added_count);
    } while (result == 0 && reaper_has_pending(reaper, reclaim->added_count));
    return result;
}

bool operation_reclaim_some(struct volume *volume, struct reclaim *reclaim)
{
    struct reaper *reaper = inode_table_reaper(volume);
    if (!reclaim->has_returned_ahead &&
        inode_table_return_ahead(volume->inodes, reclaim->attempt_ns)) {
        reclaim->has_returned_ahead = true;
        reclaim->attempt_ns = environment_boot_ns(volume->environment);
        return true;
    }
    if (reclaim->is_over)
        return false;
    if (!reclaim->has_failed)
        reclaim->added_count = reaper_added_count(reaper);
    reclaim->has_failed = true;
    reclaim->is_over = wait_for_reaper(volume, reclaim) != -EINPROGRESS;
    bool has_freed = !reclaim->is_over || reaper_freed_count(reaper) != reclaim->freed_count;
    reclaim->freed_count = reaper_freed_count(reaper);
    reclaim->attempt_ns = environment_boot_ns(volume->environment);
    return has_freed ||
           (allocator_is_exhausted(volume) && inode_table_return_unused(volume->inodes));
}
