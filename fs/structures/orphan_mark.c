// SPDX-License-Identifier: Apache-2.0
#include "fs/structures/orphan_mark.h"

#include <errno.h>
#include <sys/param.h>

#include "fs/format/format_map.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/structures/inode.h"
#include "fs/structures/orphans.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

enum orphan_mark orphan_mark_of(const struct inode *inode)
{
    if ((inode_flags(inode) & INODE_FLAG_ORPHAN) == 0 || inode_link_count(inode) == 0)
        return ORPHAN_MARK_NONE;
    return inode_truncate_size(inode) == FORMAT_TRUNCATE_NOTHING ? ORPHAN_MARK_PAST
                                                                 : ORPHAN_MARK_TRUNCATION;
}

int orphan_mark_lock_list(const struct inode *inode, struct lock_set *set, uint32_t slot)
{
    struct allocator_patience *patience = inode->patience;
    if (patience != NULL)
        set->flags = lock_patience(MAX(patience->level, LOCK_PATIENCE_BRIEF));
    lock_set_add(set, lock_name_orphans(slot), LOCK_EXCLUSIVE);
    int result = lock_set_acquire(set, inode->volume);
    if (result == -EINPROGRESS && patience != NULL)
        patience->awaited = lock_name_orphans(slot);
    if (result != 0)
        lock_set_release(set);
    return result;
}

struct marking {
    struct inode *inode;
    struct orphan_list list;
    bool adds;
};

static int change_mark(struct transaction *t, void *context)
{
    struct marking *marking = context;
    struct inode *inode = marking->inode;
    transaction_change_inode(t, inode);
    inode_set_orphan(inode, marking->adds, marking->adds ? marking->list.slot : 0);
    inode_set_truncate_size(inode, marking->adds ? FORMAT_TRUNCATE_NOTHING : 0);
    marking->list.root.space = &t->space;
    return marking->adds ? orphan_list_insert(&marking->list, t->handle, inode->number,
                                              inode_generation(inode))
                         : orphan_list_remove(&marking->list, t->handle, inode->number);
}

// A mark for past blocks frees nothing yet, so it leaves the margins to deletions (rule 89).
static int run_marking(struct marking *marking)
{
    struct inode *inode = marking->inode;
    bool was_tidying = inode->is_tidying;
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    if (marking->adds)
        allocator_set_optional(&t.space);
    else
        allocator_allow_margin(&t.space);
    allocator_set_impatient(&t.space, inode->patience);
    transaction_add_credits(&t, 1);
    transaction_add_cost(&t, orphan_list_cost(&marking->list));
    inode->is_tidying |= orphan_mark_of(inode) != ORPHAN_MARK_TRUNCATION;
    int result = transaction_run(&t, change_mark, marking);
    inode->is_tidying = was_tidying;
    return result;
}

static int mark_with_list(struct inode *inode, uint32_t slot, bool adds)
{
    struct marking marking = {.inode = inode, .adds = adds};
    LOCK_SET(set);
    int result = orphan_mark_lock_list(inode, &set, slot);
    if (result != 0)
        return result;
    result = orphan_list_load(&marking.list, inode->volume, slot);
    if (result == 0) {
        result = run_marking(&marking);
        orphan_list_unload(&marking.list);
    }
    lock_set_release(&set);
    return result;
}

int orphan_mark_add_past(struct inode *inode)
{
    return mark_with_list(inode, inode->volume->slot, true);
}

int orphan_mark_remove(struct inode *inode)
{
    return mark_with_list(inode, inode_orphan_slot(inode), false);
}

bool orphan_mark_list_is_free(struct volume *volume, uint32_t slot)
{
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_orphans(slot));
    bool is_free = cluster_lock_is_cached(lock, LOCK_EXCLUSIVE) && !cluster_lock_is_going(lock) &&
                   !cluster_lock_is_held(lock, LOCK_SHARED) && !cluster_lock_is_wanted(lock);
    cluster_lock_put(lock);
    return is_free;
}
