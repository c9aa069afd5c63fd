// SPDX-License-Identifier: Apache-2.0
#include "fs/maps/map_free.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/error.h"
#include "base/sabotage.h"
#include "fs/maps/extent_sweep.h"
#include "fs/maps/map_debts.h"
#include "fs/maps/work_slice.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

enum { WINDOW_NODES = 128, NODES_READ_AT_ONCE = 16 };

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
        result = extent_map_iterate_from(inode, first, release.end, plan_extent, &release);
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

// The node is sought again, because its neighbours have gone meanwhile.
static int leave_or_take_over(struct parting *parting)
{
    struct transaction t;
    int result =
        map_tree_find(parting->inode, parting->node.end_block - 1, MAP_CHILD_MARKS, &parting->node);
    if (result != 0 || parting->node.marks == 0)
        return result;
    begin(&t, parting->inode);
    allocator_want_free(&t.space, parting->node.address);
    allocator_want_sharing(&t.space, 1);
    transaction_add_space_changes(&t, 2);
    transaction_add_cost(&t, tree_change_cost(&parting->inode->map, 1));
    return transaction_run(&t, change_owners, parting);
}

// The next subtrees that are shared, and private leaves between them.
struct window {
    uint64_t first, end;
    struct map_node shared[WINDOW_NODES];
    unsigned shared_count;
    bool has_freed; // in this pass over the map
};

static int open_window(struct inode *inode, struct window *window)
{
    window->end = window->first;
    window->shared_count = 0;
    for (unsigned i = 0; i < WINDOW_NODES && window->end < EXTENT_FILE_BLOCKS; i++) {
        struct map_node *node = &window->shared[window->shared_count];
        int result = map_tree_find(inode, window->end, MAP_CHILD_MARKS, node);
        if (result == 0 && i % NODES_READ_AT_ONCE == NODES_READ_AT_ONCE - 1)
            result = work_slice_pause(inode, false);
        if (result != 0)
            return result;
        window->end = node->end_block;
        window->shared_count += node->marks != 0;
    }
    return 0;
}

static int by_address(const void *a, const void *b)
{
    const struct map_node *x = a, *y = b;
    return x->address < y->address ? -1 : x->address > y->address;
}

// -ENOSPC if none of them could be done.
static int part_with_shared(struct inode *inode, struct window *window)
{
    int outcome = -ENOSPC;
    qsort(window->shared, window->shared_count, sizeof(window->shared[0]), by_address);
    for (unsigned i = 0; i < window->shared_count; i++) {
        int result = leave_or_take_over(&(struct parting){inode, window->shared[i]});
        if (result != 0 && result != -ENOSPC)
            return result;
        outcome = result == 0 ? 0 : outcome;
        if (work_slice_pause(inode, result == 0) != 0)
            return -ERESTART;
    }
    return outcome;
}

// Once no shared node is left in the window, its extents go. A node that cannot go for lack of
// space is passed over, because the rest may free some (rule 89).
static int free_in_window(struct inode *inode, struct window *window)
{
    uint64_t first = window->first, end = window->end;
    int result = part_with_shared(inode, window);
    window->has_freed |= result == 0;
    if (result != -ENOSPC)
        return result;
    window->first = end;
    for (unsigned i = 0; i < window->shared_count; i++) {
        end = MIN(end, window->shared[i].first_block);
        window->first = MIN(window->first, window->shared[i].end_block);
    }
    result = extent_sweep_all(inode, first, end, &window->has_freed);
    return result == -ENOSPC ? 0 : result;
}

static int free_in_one_pass(struct inode *inode, bool *has_freed)
{
    struct window window = {.first = 0};
    int result = 0;
    while (result == 0 && window.first < EXTENT_FILE_BLOCKS) {
        result = open_window(inode, &window);
        if (result == 0)
            result = free_in_window(inode, &window);
    }
    *has_freed = window.has_freed;
    return result != 0 || tree_is_empty(&inode->map) ? result : -ENOSPC;
}

int map_free(struct inode *inode)
{
    struct transaction t;
    bool has_freed = false;
    if (inode_has_map_tree(inode))
        coroutine_enter_background(inode->volume->scheduler);
    int result = map_debts_pay_all(inode);
    if (result != 0 || tree_is_empty(&inode->map))
        return result;
    result = extent_sweep_all(inode, FORMAT_FILE_PAST_BLOCK, FORMAT_FILE_BLOCKS_END, &has_freed);
    begin(&t, inode);
    if (result == 0 || result == -ENOSPC)
        result = map_tree_is_dying(inode) ? 0 : transaction_run(&t, change_to_dying, inode);
    while (result == 0 && map_tree_released_end(inode) < EXTENT_FILE_BLOCKS) {
        result = release_some(inode, map_tree_released_end(inode));
        if (result == 0)
            result = work_slice_pause(inode, true);
    }
    if (result != 0)
        return result;
    while ((result = free_in_one_pass(inode, &has_freed)) == -ENOSPC && has_freed)
        continue;
    return result;
}
