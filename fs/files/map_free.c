// SPDX-License-Identifier: Apache-2.0
#include "fs/files/map_free.h"

#include <errno.h>
#include <sys/param.h>

#include "base/error.h"
#include "base/sabotage.h"
#include "fs/files/file_blocks.h"
#include "fs/structures/map_tree.h"
#include "fs/volume/volume.h"

static void begin(struct transaction *t, struct inode *inode)
{
    transaction_init(t, inode->volume, inode->number);
    allocator_allow_margin(&t->space);
    transaction_add_credits(t, 1);
}

static int change_to_dying(struct transaction *t, void *inode)
{
    transaction_change_inode(t, inode);
    return map_tree_begin_dying(inode);
}

// --- unwritten extents of shared leaves (rule 94) ------------------------------------------------

struct release {
    struct inode *inode;
    struct extent runs[EXTENT_MAP_STEP_MAX];
    unsigned count;
    uint64_t end; // they are all that begin below it
};

static bool plan_extent(void *context, const struct extent *extent)
{
    struct release *release = context;
    if (release->count == EXTENT_MAP_STEP_MAX)
        release->end = MIN(release->end, extent->file_block);
    if (extent->file_block >= release->end)
        return false;
    if (extent->is_frozen && extent->state == EXTENT_UNWRITTEN_RUN)
        release->runs[release->count++] = *extent;
    return true;
}

static int change_released(struct transaction *t, void *context)
{
    const struct release *release = context;
    int result = 0;
    transaction_change_inode(t, release->inode);
    map_tree_set_released_end(release->inode, release->end);
    for (unsigned i = 0; i < release->count && result == 0 && !SABOTAGE(map_unwritten_stay); i++)
        result = allocator_free(&t->space, t->handle, release->runs[i].volume_block,
                                release->runs[i].block_count);
    return result;
}

static int run_release(struct release *release)
{
    struct transaction t;
    begin(&t, release->inode);
    for (unsigned i = 0; i < release->count; i++) {
        if (!allocator_want_free(&t.space, release->runs[i].volume_block))
            return -ERROR_JOURNAL_FULL;
    }
    transaction_add_space_changes(&t, release->count);
    return transaction_run(&t, change_released, release);
}

// From the leaf to which `first` leads. Its predecessors are not read: all that they show may be
// gone by now, and a search for the extent before `first` would pass through all of them.
static int release_some(struct inode *inode, uint64_t first)
{
    struct release release = {.inode = inode};
    struct map_node node;
    int result = map_tree_find(inode, first, MAP_CHILD_CLONED, &node);
    release.end = node.end_block;
    if (result == 0 && node.marks == MAP_CHILD_SHARED)
        result = extent_map_iterate_from(inode, first, plan_extent, &release);
    if (result != 0)
        return result;
    while ((result = run_release(&release)) == -ERROR_JOURNAL_FULL && release.count > 1) {
        release.count /= 2;
        release.end = release.runs[release.count].file_block;
    }
    return result;
}

// --- the nodes -----------------------------------------------------------------------------------

struct parting {
    struct inode *inode;
    struct map_node node;
};

static int change_owners(struct transaction *t, void *context)
{
    struct parting *parting = context;
    struct tree *map = &parting->inode->map;
    struct tree_key key = map_tree_key(parting->node.first_block);
    uint64_t done;
    bool has_other;
    transaction_change_inode(t, parting->inode);
    int result = allocator_has_other_owner(&t->space, parting->node.address, &has_other);
    if (result != 0 || !has_other)
        return result != 0 ? result : tree_take_over(map, t->handle, key);
    result = allocator_give_up(&t->space, t->handle, parting->node.address, 1, &done);
    return result != 0 ? result : tree_cut_shared(map, t->handle, key);
}

static int leave_or_take_over(struct parting *parting)
{
    struct transaction t;
    begin(&t, parting->inode);
    allocator_want_free(&t.space, parting->node.address);
    allocator_want_sharing(&t.space, 1);
    transaction_add_space_changes(&t, 2);
    transaction_add_cost(&t, tree_change_cost(&parting->inode->map, 1));
    return transaction_run(&t, change_owners, parting);
}

static int empty_leaf(struct inode *inode, const struct map_node *leaf)
{
    struct tree_key first, last;
    struct extent extent;
    int result = tree_leaf_keys(&inode->map, map_tree_key(leaf->first_block), &first, &last);
    if (result != 0)
        return result;
    if (first.kind != ITEM_EXTENT || last.kind != ITEM_EXTENT || last.major >= EXTENT_FILE_BLOCKS)
        return cache_report_damage(inode->volume->cache, -ERROR_CORRUPT_INODE,
                                   "inode %llu: unexpected item in an extent map",
                                   (unsigned long long)inode->number);
    result = extent_map_find(inode, last.major, &extent);
    return result != 0 ? result
                       : file_blocks_remove(inode, first.major, extent_end(&extent) - first.major);
}

// What lacks a node is passed over, because the rest may free one (rule 89).
static int free_in_one_pass(struct inode *inode, bool *has_freed)
{
    *has_freed = false;
    for (uint64_t end = EXTENT_FILE_BLOCKS; end > 0 && !tree_is_empty(&inode->map);) {
        struct parting parting = {.inode = inode};
        int result = map_tree_find(inode, end - 1, MAP_CHILD_MARKS, &parting.node);
        if (result == 0)
            result = parting.node.marks != 0 ? leave_or_take_over(&parting)
                                             : empty_leaf(inode, &parting.node);
        if (result == -ENOSPC)
            end = parting.node.first_block;
        else if (result != 0)
            return result;
        *has_freed |= result == 0;
        transaction_pause(inode->volume);
    }
    return tree_is_empty(&inode->map) ? 0 : -ENOSPC;
}

int map_free(struct inode *inode)
{
    struct transaction t;
    if (tree_is_empty(&inode->map))
        return 0;
    begin(&t, inode);
    int result = map_tree_is_dying(inode) ? 0 : transaction_run(&t, change_to_dying, inode);
    while (result == 0 && map_tree_released_end(inode) < EXTENT_FILE_BLOCKS) {
        result = release_some(inode, map_tree_released_end(inode));
        transaction_pause(inode->volume);
    }
    if (result != 0)
        return result;
    bool has_freed;
    while ((result = free_in_one_pass(inode, &has_freed)) == -ENOSPC && has_freed)
        continue;
    return result;
}
