// SPDX-License-Identifier: Apache-2.0
// What an answer may let the kernel keep (docs/internals/caching.md).
#include "fs/files/inode_table.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

// An open file's size, times and blocks change with no request that tells the kernel: lanes write,
// a write that was submitted asynchronously ends, what was allocated ahead is given back.
bool operation_lend(struct volume *volume, uint64_t inode, uint64_t node, unsigned loans)
{
    if (volume->options.no_recovery)
        return false; // nobody is told when others write
    if ((loans & LOAN_ATTRIBUTES) != 0 && open_inode_find(volume, inode) != NULL)
        return false;
    return cluster_lock_lend(volume->locks, lock_name_inode(inode), node, loans);
}

void operation_recall(struct volume *volume, uint64_t inode)
{
    lock_table_recall(volume->locks, lock_name_inode(inode));
}
