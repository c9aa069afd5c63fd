// SPDX-License-Identifier: Apache-2.0
// Each slice copies what it needs under the inode's lock, and then asks the groups without it. A
// node with other owners is skipped with all below it: deleting the file would free none of that,
// except for the unwritten extents, of which the inode knows the sum.
#include "fs/data/file_usage.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/allocator/allocator_usage.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "fs/walks/extent_walk.h"
#include "fs/walks/owed_counts.h"

// Counted under one hold of a group's lock. Each block may have a reference count of its own.
enum { RUN_BLOCKS_MAX = 8192 };

// Beside a guest on another node each hold of the inode's lock costs a hand-over, so one hold looks
// at all the leaves of one parent.
enum { LEAVES_MAX = FORMAT_MAP_RUNS_MAX };

struct run {
    uint64_t start_block, block_count;
    uint64_t owed_leaf; // see owed_counts_find_leaf
};

struct slice {
    struct extent_walk walk;
    struct file_usage *usage;
    struct owed_counts owed;
    bool has_skipped;    // a shared subtree, in any slice so far
    uint64_t next_block; // the nodes that begin before it have been looked at
    uint64_t parent_end; // of the last node of level 1
    struct map_node nodes[TREE_LEVELS_MAX + LEAVES_MAX]; // each before its children
    struct map_node
        leaves[LEAVES_MAX]; // without other owners; their ranges shrink as they are read
    struct run runs[EXTENT_WALK_SLICE]; // that may be shared
    unsigned node_count, leaf_count, next_leaf, run_count, extent_count;
};

// --- nodes ---------------------------------------------------------------------------------------

static bool note_node(void *context, const struct map_node *node)
{
    struct slice *slice = context;
    if (node->level == 1)
        slice->parent_end = node->end_block;
    if (node->level > 0 && node->first_block < slice->next_block)
        return true;
    slice->nodes[slice->node_count] = *node;
    slice->nodes[slice->node_count++].first_block = slice->next_block;
    if (node->level == 0)
        slice->next_block = node->end_block;
    return true;
}

// A map without nodes of its own is taken for one leaf.
static int find_nodes(struct slice *slice)
{
    int result = 0;
    slice->node_count = slice->leaf_count = slice->next_leaf = 0;
    slice->parent_end = 0;
    do
        result = map_tree_visit(&slice->walk.inode, slice->next_block, note_node, slice);
    while (result == 0 && slice->next_block < slice->parent_end && slice->node_count < LEAVES_MAX);
    if (slice->node_count == 0) {
        slice->leaves[slice->leaf_count++] =
            (struct map_node){.first_block = slice->next_block, .end_block = EXTENT_FILE_BLOCKS};
        slice->next_block = EXTENT_FILE_BLOCKS;
    }
    return result;
}

static int count_nodes(struct slice *slice)
{
    uint64_t skipped_end = 0;
    int result = find_nodes(slice);
    extent_walk_release(&slice->walk);
    for (unsigned i = 0; result == 0 && i < slice->node_count; i++) {
        const struct map_node *node = &slice->nodes[i];
        bool is_shared = node->first_block < skipped_end;
        if (!is_shared && node->marks != 0)
            result =
                owed_counts_is_shared(&slice->owed, slice->walk.volume, node->address, &is_shared);
        if (is_shared)
            skipped_end = MAX(skipped_end, node->end_block);
        else if (node->level == 0)
            slice->leaves[slice->leaf_count++] = *node;
        slice->usage->exclusive_blocks += !is_shared;
    }
    slice->has_skipped |= skipped_end > 0;
    slice->next_block = MAX(slice->next_block, skipped_end);
    return result;
}

// --- extents -------------------------------------------------------------------------------------

static bool note_extent(void *context, const struct extent *extent)
{
    struct slice *slice = context;
    struct map_node *leaf = &slice->leaves[slice->next_leaf];
    leaf->first_block = extent_end(extent);
    if (extent->is_shared)
        slice->runs[slice->run_count++] =
            (struct run){extent->volume_block, extent->block_count,
                         owed_counts_find_leaf(&slice->owed, extent->file_block)};
    else if (extent->state == EXTENT_WRITTEN_RUN)
        slice->usage->exclusive_blocks += extent->block_count;
    return ++slice->extent_count < EXTENT_WALK_SLICE;
}

static int find_extents(struct slice *slice)
{
    slice->run_count = slice->extent_count = 0;
    for (; slice->next_leaf < slice->leaf_count; slice->next_leaf++) {
        const struct map_node *leaf = &slice->leaves[slice->next_leaf];
        int result = extent_map_iterate_from(&slice->walk.inode, leaf->first_block, leaf->end_block,
                                             note_extent, slice);
        if (result != 0 || slice->extent_count == EXTENT_WALK_SLICE)
            return result;
    }
    return 0;
}

static int by_start(const void *one, const void *other)
{
    uint64_t a = ((const struct run *)one)->start_block,
             b = ((const struct run *)other)->start_block;
    return (a > b) - (a < b);
}

static int count_run(struct volume *volume, struct run run, struct file_usage *usage)
{
    int result = 0;
    for (uint64_t done = 0, shared; result == 0 && done < run.block_count; done += RUN_BLOCKS_MAX) {
        uint64_t count = MIN(run.block_count - done, RUN_BLOCKS_MAX);
        result = allocator_count_shared(volume, run.start_block + done, count, &shared);
        usage->shared_blocks += shared;
        usage->exclusive_blocks += count - shared;
        if (count >= EXTENT_WALK_SLICE)
            coroutine_pause(volume->scheduler);
    }
    return result;
}

// Takes out the runs that have come from a leaf with other owners. Neighbours have the same leaf.
static int count_owed_runs(struct slice *slice)
{
    uint64_t leaf = 0;
    bool is_shared = false;
    int result = 0;
    for (struct run *run = slice->runs; result == 0 && run < slice->runs + slice->run_count;
         run++) {
        if (run->owed_leaf != leaf)
            result =
                owed_counts_is_shared(&slice->owed, slice->walk.volume, run->owed_leaf, &is_shared);
        leaf = run->owed_leaf;
        if (is_shared) {
            slice->usage->shared_blocks += run->block_count;
            run->block_count = 0;
        }
    }
    return result;
}

// In the order of the groups, so that each one's lock is fetched once.
static int count_extents(struct slice *slice)
{
    struct extent_walk *walk = &slice->walk;
    int result = find_extents(slice);
    extent_walk_release(walk);
    if (result == 0)
        result = count_owed_runs(slice);
    qsort(slice->runs, slice->run_count, sizeof(slice->runs[0]), by_start);
    for (unsigned i = 0; result == 0 && i < slice->run_count; i++) {
        result = count_run(walk->volume, slice->runs[i], slice->usage);
        coroutine_pause_in_loop(walk->volume->scheduler, i);
    }
    return result;
}

// --- the whole file ------------------------------------------------------------------------------

// One figure is counted, and the other is the rest. The file may have shrunk meanwhile.
static int complete(struct inode *inode, bool has_skipped, struct file_usage *usage)
{
    uint64_t all = inode_block_count(inode), own_nodes = 0;
    int result = has_skipped ? tree_count_nodes(&inode->tree, &own_nodes) : 0;
    uint64_t unseen = own_nodes + le64_get(inode_disk(inode)->unwritten_blocks);
    usage->exclusive_blocks = has_skipped ? MIN(all, usage->exclusive_blocks + unseen)
                                          : all - MIN(all, usage->shared_blocks);
    usage->shared_blocks = all - usage->exclusive_blocks;
    return result;
}

static int count_slice(struct slice *slice, bool *is_complete)
{
    struct inode *inode = &slice->walk.inode;
    if (slice->next_leaf < slice->leaf_count)
        return count_extents(slice);
    *is_complete = !inode_is_regular(inode) || slice->next_block >= EXTENT_FILE_BLOCKS;
    if (*is_complete)
        return complete(inode, slice->has_skipped, slice->usage);
    int result = owed_counts_update(&slice->owed, inode);
    return result == 0 ? count_nodes(slice) : result == -EAGAIN ? 0 : result;
}

// A stalled node may have the inode or a group, and would be fenced for the request (rule 140).
static int resume(struct extent_walk *walk)
{
    return glimpses_is_any_stalled(walk->volume->glimpses) ? -EAGAIN : extent_walk_resume(walk);
}

int operation_get_usage(struct volume *volume, uint64_t inode, bool (*must_give_up)(void *context),
                        void *context, struct file_usage *usage)
{
    CLEANUP_FREE struct slice *slice = memory_new(sizeof(*slice));
    struct extent_walk *walk = &slice->walk;
    *walk = (struct extent_walk){.volume = volume, .number = inode};
    *usage = (struct file_usage){0, 0};
    slice->usage = usage;
    int result = transaction_check_writable(volume);
    for (bool is_complete = false; result == 0 && !is_complete; extent_walk_release(walk)) {
        result = must_give_up != NULL && must_give_up(context) ? -EINTR : resume(walk);
        if (result == 0)
            result = count_slice(slice, &is_complete);
    }
    owed_counts_deinit(&slice->owed, volume);
    return result;
}
