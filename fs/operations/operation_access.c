// SPDX-License-Identifier: Apache-2.0
// Times of access of what is read without being open: directories and symbolic links. As for files
// (fs/files/open_inode.c) no other node's right is taken for that, but with strictatime.
#include "fs/data/relatime.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"

static bool is_own(struct volume *volume, uint64_t number)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_inode(number));
    bool is_cached = cluster_lock_is_cached(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    return is_cached;
}

static bool may_note(struct volume *volume, uint64_t number)
{
    return relatime_is_kept(&volume->options) && freeze_lets_write(volume->freeze) &&
           (volume->options.strict_atime || is_own(volume, number));
}

bool operation_is_access_due(struct volume *volume, const struct attributes *of)
{
    const struct stat *stat = &of->stat;
    if (S_ISDIR(stat->st_mode) && volume->options.no_directory_atime)
        return false;
    return relatime_is_due(&volume->options, stat->st_atim, stat->st_mtim, stat->st_ctim,
                           transaction_clock(volume)) &&
           may_note(volume, of->inode);
}

static int change_access(struct transaction *t, void *context)
{
    transaction_change_inode(t, context);
    inode_set_time(context, INODE_ACCESSED, t->now);
    return 0;
}

void operation_note_access(struct volume *volume, uint64_t number)
{
    struct attributes now;
    struct inode inode;
    struct transaction t;
    struct lock_set set = {.flags = volume->options.strict_atime ? 0 : LOCK_TRY};
    if (!may_note(volume, number) || operation_get_attributes(volume, number, &now) != 0 ||
        !operation_is_access_due(volume, &now) ||
        live_inode_acquire(&inode, &set, volume, number, LOCK_EXCLUSIVE) != 0)
        return;
    transaction_init(&t, volume, number);
    transaction_add_credits(&t, 1);
    transaction_run(&t, change_access, &inode);
    live_inode_release(&inode, &set);
}
