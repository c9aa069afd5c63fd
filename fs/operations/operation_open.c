// SPDX-License-Identifier: Apache-2.0
// Open and close. LOCK_OPEN is taken before the inode is looked at for good, so that from then on
// nobody can free it (rule 14):
//
//   look: alive? ─► LOCK_OPEN SHARED ─► LOCK_INODE SHARED: still alive? ─► open
//
// The first look is for a file that is unlinked and held open elsewhere: whoever waits to free it
// is before us in the queue of LOCK_OPEN, and may be so for days.
#include <errno.h>
#include <fcntl.h>

#include "base/sabotage.h"
#include "fs/allocator/allocator_settle.h"
#include "fs/files/awaited_disks.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/locks/cluster_lock.h"
#include "fs/operations/claim_request.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"

static int check_type(const struct inode *inode)
{
    if (inode_is_regular(inode))
        return 0;
    return inode_is_directory(inode) ? -EISDIR : -EINVAL;
}

// A file that another node writes is opened for reading, and closed, without its lock (rule 140).
static bool is_alive_elsewhere(struct volume *volume, uint64_t number, uint64_t *generation)
{
    struct look_status status;
    if (look_at_status_elsewhere(volume, number, &status) != 0)
        return false;
    *generation = status.attributes.generation;
    return S_ISREG(status.attributes.stat.st_mode) && status.attributes.stat.st_nlink > 0;
}

static int look_first(struct volume *volume, uint64_t number)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    result = check_type(&inode);
    live_inode_release(&inode, &set);
    return result;
}

// LOCK_OPEN is held; `*keeps` says that the new open inode has it now. Another coroutine may have
// been faster.
static int open_held(struct volume *volume, uint64_t number, struct cluster_lock *open_lock,
                     struct open_inode **open, bool *keeps)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    *open = open_inode_find(volume, number);
    if (*open != NULL) {
        (*open)->handles++;
    } else {
        *open = open_inode_new(volume, &inode, open_lock);
        *keeps = true;
        result = open_inode_publish(*open, &inode, 0, 0);
    }
    live_inode_release(&inode, &set);
    if (result != 0)
        open_inode_close(*open);
    return result;
}

// As open_held, unless it returns false.
static bool open_held_unlocked(struct volume *volume, uint64_t number,
                               struct cluster_lock *open_lock, struct open_inode **open)
{
    uint64_t generation;
    if (!is_alive_elsewhere(volume, number, &generation) || open_inode_find(volume, number) != NULL)
        return false;
    *open = open_inode_new_unlocked(volume, number, generation, open_lock);
    return true;
}

static int open_first(struct volume *volume, uint64_t number, bool only_reads,
                      struct open_inode **open)
{
    uint64_t generation;
    bool keeps = false;
    bool is_elsewhere = only_reads && is_alive_elsewhere(volume, number, &generation);
    int result = is_elsewhere ? 0 : look_first(volume, number);
    if (result != 0)
        return result;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_open(number));
    result = cluster_lock_acquire(lock, LOCK_SHARED, LOCK_INTERRUPTIBLE);
    if (result == 0) {
        keeps = is_elsewhere && open_held_unlocked(volume, number, lock, open);
        if (!keeps)
            result = open_held(volume, number, lock, open, &keeps);
        if (!keeps)
            cluster_lock_release(lock, LOCK_SHARED);
    }
    if (!keeps)
        cluster_lock_put(lock);
    return result;
}

static int open_inode(struct volume *volume, uint64_t number, bool only_reads,
                      struct open_inode **open)
{
    if (volume_check(volume) != 0)
        return volume_check(volume);
    *open = open_inode_find(volume, number);
    if (*open == NULL)
        return open_first(volume, number, only_reads, open);
    (*open)->handles++;
    return 0;
}

int operation_open_inode(struct volume *volume, uint64_t number, struct open_inode **open)
{
    return open_inode(volume, number, false, open);
}

// Whoever wants to write hears who does; the log says which node that is.
static int refuse_disk(struct volume *volume, const struct attributes *now)
{
    log_notice(volume->log, "cannot open inode %llu for writing: it is the disk of a VM on node %u",
               (unsigned long long)now->inode, now->claim_node_id);
    return -EBUSY;
}

static bool is_refused(const struct open_inode *open, const struct attributes *now)
{
    bool is_awaited = open->awaited_offer != NULL && open->owner_lock == NULL;
    return now->claim_node_id != 0 && !is_awaited && !SABOTAGE(disk_lets_others_write);
}

static int check_protection(struct volume *volume, struct open_file *file, int flags)
{
    const struct open_inode *open = file->inode;
    struct attributes now;
    if ((flags & O_ACCMODE) == O_RDONLY && (flags & O_TRUNC) == 0)
        return 0;
    int result = operation_get_attributes(volume, open->number, &now);
    if (result == 0 && now.claim_node_id != 0 && operation_expire_claim(volume, file, false) > 0)
        result = operation_get_attributes(volume, open->number, &now);
    if (result == 0 && is_refused(open, &now))
        return refuse_disk(volume, &now);
    if (result != 0 || now.protection == 0)
        return result;
    bool only_appends = (flags & O_APPEND) != 0 && (flags & O_TRUNC) == 0;
    return (now.protection & INODE_FLAG_IMMUTABLE) != 0 || !only_appends ? -EPERM : 0;
}

static int truncate_opened(struct volume *volume, uint64_t number)
{
    struct attributes empty = {.stat = {.st_size = 0}}, out;
    return operation_set_attributes(volume, number, &empty, SET_SIZE, &out);
}

int operation_open(struct volume *volume, uint64_t number, int flags, struct open_file **file)
{
    struct open_inode *open;
    int result = open_inode(volume, number, (flags & O_ACCMODE) == O_RDONLY, &open);
    if (result != 0)
        return result;
    *file = open_file_new(open, flags);
    awaited_disk_note_open(open);
    result = check_protection(volume, *file, flags);
    if (result == 0 && (flags & O_TRUNC) != 0 && (flags & O_ACCMODE) != O_RDONLY)
        result = truncate_opened(volume, number);
    if (result != 0) {
        operation_release(volume, *file);
        *file = NULL;
    } else if ((flags & O_ACCMODE) != O_RDONLY) {
        allocator_settle_later(volume->allocator);
    }
    return result;
}

static int adopt_orphan(struct volume *volume, uint64_t number, uint64_t generation,
                        struct cluster_lock *open_lock, struct open_inode **open)
{
    struct inode inode;
    LOCK_SET(set);
    lock_set_add(&set, lock_name_inode(number), LOCK_SHARED);
    int result = lock_set_acquire(&set, volume);
    if (result != 0)
        return result;
    result = live_inode_load_orphan(&inode, volume, number, generation);
    if (result == 0) {
        if (inode_link_count(&inode) == 0 && open_inode_find(volume, number) == NULL) {
            *open = open_inode_new(volume, &inode, open_lock);
            (*open)->is_linkable = true; // the kernel knows whether it was made without a name
            result = open_inode_publish(*open, &inode, 0, 0);
        }
        inode_unload(&inode);
    }
    lock_set_release(&set);
    return result == 0 && *open == NULL ? -ESTALE : result;
}

int operation_open_deleted(struct volume *volume, uint64_t number, uint64_t generation,
                           struct open_file **file)
{
    struct open_inode *open = NULL;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_open(number));
    int result = cluster_lock_acquire(lock, LOCK_SHARED, 0);
    if (result == 0) {
        result = adopt_orphan(volume, number, generation, lock, &open);
        if (open == NULL)
            cluster_lock_release(lock, LOCK_SHARED);
    }
    if (open == NULL)
        cluster_lock_put(lock);
    else if (result != 0)
        open_inode_close(open);
    else
        *file = open_file_new(open, O_RDONLY);
    return result;
}

int operation_release(struct volume *volume, struct open_file *file)
{
    uint64_t generation;
    struct open_inode *open = open_file_free(file);
    bool is_named = open->handles == 1 && open_inode_is_untouched(open) &&
                    is_alive_elsewhere(volume, open->number, &generation);
    if (!is_named || !open_inode_is_untouched(open))
        return open_inode_close(open);
    open_inode_close_untouched(open);
    return 0;
}
