// SPDX-License-Identifier: Apache-2.0
// The files of one directory come into the place of those with the same names in another, all in
// one transaction: a machine with several disks goes back to a snapshot of all of them, or of none.
//
//   plan     the files of the one directory, and what stands under their names in the other
//   locks    both directories and all these inodes EXCLUSIVE, ascending; the orphan list
//   check    the names still stand for the same inodes, else plan again
//   change   as so many renames (operation_rename.c)
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/files/inode_free.h"
#include "fs/files/inode_table.h"
#include "fs/files/reaper.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/inode_locks.h"
#include "fs/operations/operation_private.h"
#include "fs/structures/orphans.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// One name.
struct file {
    struct directory_item item;
    struct directory_item old; // what it stands for in the other directory; inode 0: nothing
    struct inode inode, old_inode;
    bool is_loaded, has_old;
    bool is_last; // the old one lost its last link
};

struct replacing {
    struct volume *volume;
    uint64_t from, to;
    struct inode from_directory, to_directory;
    struct file *files;
    size_t count;
    size_t done, until; // of these, in the transaction
    bool has_more;
    struct orphan_list orphans;
};

// --- the plan ------------------------------------------------------------------------------------

static bool add_file(void *context, const struct directory_item *item)
{
    struct replacing *r = context;
    if (item->type == DT_DIR)
        return true;
    r->has_more = r->count == OPERATION_REPLACE_MAX;
    if (!r->has_more)
        r->files[r->count++] = (struct file){.item = *item};
    return !r->has_more;
}

static int list_files(struct replacing *r)
{
    struct inode directory;
    LOCK_SET(set);
    r->count = 0;
    int result = operation_acquire_directory(&directory, &set, r->volume, r->from, LOCK_SHARED);
    if (result != 0)
        return result;
    result = directory_iterate(&directory, DIRECTORY_CURSOR_DOTDOT, add_file, r);
    live_inode_release(&directory, &set);
    return result == 0 && r->has_more ? -E2BIG : result;
}

static int plan(struct replacing *r)
{
    int result = list_files(r);
    for (size_t i = 0; i < r->count && result == 0; i++) {
        struct file *file = &r->files[i];
        result = operation_look_up_name(r->volume, r->to, file->item.name, &file->old);
        if (result == 0 && file->old.type == DT_DIR)
            return -EISDIR;
        if (result == -ENOENT) {
            file->old.inode = 0;
            result = 0;
        }
    }
    return result;
}

// --- the change ----------------------------------------------------------------------------------

static int drop_old(struct transaction *t, struct replacing *r, struct file *file)
{
    struct inode *inode = &file->old_inode;
    transaction_change_inode(t, inode);
    inode_set_time(inode, INODE_CHANGED, t->now);
    inode_set_link_count(inode, inode_link_count(inode) - 1);
    file->is_last = inode_link_count(inode) == 0;
    return file->is_last ? inode_enter_orphans(t, inode, &r->orphans) : 0;
}

static int move_file(struct transaction *t, struct replacing *r, struct file *file)
{
    const struct directory_item *item = &file->item;
    transaction_change_inode(t, &file->inode);
    inode_set_time(&file->inode, INODE_CHANGED, t->now);
    int result = file->has_old ? directory_replace(&r->to_directory, t->handle, item->name,
                                                   item->inode, item->generation, item->type)
                               : directory_insert(&r->to_directory, t->handle, item->name,
                                                  item->inode, item->generation, item->type);
    if (result == 0)
        result = directory_remove(&r->from_directory, t->handle, item->name);
    return result == 0 && file->has_old ? drop_old(t, r, file) : result;
}

static int change(struct transaction *t, void *context)
{
    struct replacing *r = context;
    int result = 0;
    transaction_change_inode(t, &r->from_directory);
    operation_touch_directory(t, &r->from_directory);
    transaction_change_inode(t, &r->to_directory);
    operation_touch_directory(t, &r->to_directory);
    for (size_t i = r->done; i < r->until && result == 0; i++)
        result = move_file(t, r, &r->files[i]);
    return result;
}

// Entries that are removed or replaced change no more blocks than the directory has.
static uint32_t credits_within(const struct inode *directory, uint32_t change_count)
{
    return MIN(change_count * directory_change_cost(directory).credits,
               tree_block_count_max(&directory->tree));
}

// Few nodes come or go, and an attempt finds out how many. Their worst case would not fit a small
// journal even for one VM's disks.
static uint32_t tree_credits(const struct replacing *r)
{
    uint32_t count = (uint32_t)r->count, old_count = 0;
    for (size_t i = 0; i < r->count; i++)
        old_count += r->files[i].has_old;
    return credits_within(&r->from_directory, count) + credits_within(&r->to_directory, old_count) +
           (count - old_count) * directory_change_cost(&r->to_directory).credits +
           tree_change_cost(&r->orphans.root.tree, old_count).credits;
}

static int run_once(struct replacing *r)
{
    struct transaction t;
    transaction_init(&t, r->volume, r->to);
    allocator_allow_interrupt(&t.space);
    allocator_allow_margin(&t.space);
    transaction_add_credits(&t, 2 * (uint32_t)r->count + 2);
    transaction_add_credits(&t, tree_credits(r));
    int result = transaction_run(&t, change, r);
    return result == -ERROR_JOURNAL_FULL ? -E2BIG : result;
}

// In one transaction, unless that rule is broken on purpose.
static int run(struct replacing *r)
{
    int result = 0;
    for (r->done = 0; r->done < r->count && result == 0; r->done = r->until) {
        r->until = SABOTAGE(replace_one_by_one) ? r->done + 1 : r->count;
        result = run_once(r);
        if (r->until < r->count)
            journal_sync(r->volume->journal);
    }
    return result;
}

// --- checks, with everything locked --------------------------------------------------------------

static int check_name(struct inode *directory, const char *name,
                      const struct directory_item *planned)
{
    struct directory_item now;
    int result = directory_lookup(directory, name, &now);
    if (result == -ENOENT)
        return planned->inode == 0 ? 0 : PLAN_CHANGED;
    if (result != 0)
        return result;
    bool is_same = now.inode == planned->inode && now.generation == planned->generation;
    return is_same ? 0 : PLAN_CHANGED;
}

static int check_rights(const struct replacing *r, const struct file *file)
{
    const struct inode *to = &r->to_directory;
    bool may_take = !inode_is_protected(&r->from_directory) && !inode_is_protected(&file->inode);
    bool may_give = file->has_old ? !inode_is_protected(to) && !inode_is_protected(&file->old_inode)
                                  : !inode_is_immutable(to);
    if (!may_take || !may_give)
        return -EPERM;
    return inode_takes_in(to, &file->inode) ? 0 : -EXDEV;
}

static int load_inode(struct replacing *r, struct inode *directory,
                      const struct directory_item *item, const char *name, struct inode *inode)
{
    int result = live_inode_load(inode, r->volume, item->inode);
    return result == -ESTALE ? operation_judge_dead_entry(directory, name, item) : result;
}

static int load_file(struct replacing *r, struct file *file)
{
    const char *name = file->item.name;
    int result = check_name(&r->from_directory, name, &file->item);
    if (result == 0)
        result = check_name(&r->to_directory, name, &file->old);
    if (result == 0)
        result = load_inode(r, &r->from_directory, &file->item, name, &file->inode);
    file->is_loaded = result == 0;
    if (result != 0 || file->old.inode == 0)
        return result != 0 ? result : check_rights(r, file);
    result = load_inode(r, &r->to_directory, &file->old, name, &file->old_inode);
    file->has_old = result == 0;
    return result != 0 ? result : check_rights(r, file);
}

static void unload_files(struct replacing *r)
{
    for (size_t i = 0; i < r->count; i++) {
        if (r->files[i].is_loaded)
            inode_unload(&r->files[i].inode);
        if (r->files[i].has_old)
            inode_unload(&r->files[i].old_inode);
        r->files[i].is_loaded = r->files[i].has_old = false;
    }
}

static int with_directories(struct replacing *r)
{
    int result = 0;
    for (size_t i = 0; i < r->count && result == 0; i++)
        result = load_file(r, &r->files[i]);
    if (result == 0)
        result = orphan_list_load(&r->orphans, r->volume, r->volume->slot);
    if (result == 0) {
        result = run(r);
        orphan_list_unload(&r->orphans);
    }
    unload_files(r);
    return result;
}

static int load_directories(struct replacing *r)
{
    int result = operation_load_directory(&r->from_directory, r->volume, r->from);
    if (result != 0)
        return result;
    result = operation_load_directory(&r->to_directory, r->volume, r->to);
    if (result == 0) {
        result = with_directories(r);
        inode_unload(&r->to_directory);
    }
    inode_unload(&r->from_directory);
    return result;
}

static int with_orphans(struct replacing *r)
{
    struct cluster_lock *lock =
        cluster_lock_get(r->volume->locks, lock_name_orphans(r->volume->slot));
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0);
    if (result == 0) {
        result = load_directories(r);
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    return result;
}

// Two names of one file would need one object of it for both: they are left to rename.
static int perform(struct replacing *r)
{
    uint64_t *numbers = memory_new((2 * r->count + 2) * sizeof(*numbers));
    size_t count = 0;
    struct inode_locks locks;
    numbers[count++] = r->from;
    numbers[count++] = r->to;
    for (size_t i = 0; i < r->count; i++) {
        numbers[count++] = r->files[i].item.inode;
        if (r->files[i].old.inode != 0)
            numbers[count++] = r->files[i].old.inode;
    }
    int result = inode_locks_acquire(&locks, r->volume, numbers, count);
    free(numbers);
    if (result != 0)
        return result;
    result = locks.count == count ? with_orphans(r) : -EMLINK;
    inode_locks_release(&locks);
    return result;
}

// --- the call ------------------------------------------------------------------------------------

// What kernels keep of names and links was lent under these locks, and no request changes it.
static void end(struct replacing *r)
{
    operation_recall(r->volume, r->from);
    operation_recall(r->volume, r->to);
    for (size_t i = 0; i < r->count; i++) {
        const struct file *file = &r->files[i];
        operation_recall(r->volume, file->item.inode);
        if (file->old.inode != 0)
            operation_recall(r->volume, file->old.inode);
        if (file->is_last)
            reaper_add(inode_table_reaper(r->volume), file->old.inode, file->old.generation);
    }
}

int operation_replace_files(struct volume *volume, uint64_t from, uint64_t to)
{
    struct replacing r = {.volume = volume, .from = from, .to = to};
    int result = from == to ? -EINVAL : transaction_check_writable(volume);
    if (result != 0)
        return result;
    r.files = memory_new(OPERATION_REPLACE_MAX * sizeof(*r.files));
    do {
        result = plan(&r);
        if (result == 0 && r.count > 0)
            result = perform(&r);
    } while (result == PLAN_CHANGED);
    if (result == 0)
        end(&r);
    free(r.files);
    return result;
}
