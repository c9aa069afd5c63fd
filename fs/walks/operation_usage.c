// SPDX-License-Identifier: Apache-2.0
// Each slice copies what it needs under the inode's lock, and then asks the groups without it. A
// node with other owners is skipped with all below it: deleting the file would free none of that,
// except for the unwritten extents, of which the inode knows the sum.
#include "fs/data/file_usage.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/allocator/allocator_usage.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"
#include "fs/walks/extent_walk.h"

// Counted under one hold of a group's lock. Each block may have a reference count of its own.
enum { RUN_BLOCKS_MAX = 8192 };

struct run {
    uint64_t start_block, block_count;
};

struct slice {
    struct extent_walk walk;
    struct file_usage *usage;
    uint64_t end_block;
    struct map_node nodes[TREE_LEVELS_MAX]; // that begin with the slice, from the top
    struct run runs[EXTENT_WALK_SLICE];     // that may be shared
    unsigned node_count, run_count, extent_count;
};

// --- nodes ---------------------------------------------------------------------------------------

static bool note_node(void *context, const struct map_node *node)
{
    struct slice *slice = context;
    if (node->first_block >= slice->usage->file_block)
        slice->nodes[slice->node_count++] = *node;
    slice->end_block = node->end_block;
    return true;
}

// Leaves the inode locked, unless the slice is a subtree with other owners.
static int count_nodes(struct slice *slice)
{
    struct extent_walk *walk = &slice->walk;
    int result = map_tree_visit(&walk->inode, slice->usage->file_block, note_node, slice);
    for (unsigned i = 0; result == 0 && i < slice->node_count; i++) {
        uint64_t shared = 0;
        if (slice->nodes[i].marks != 0) {
            extent_walk_release(walk);
            result = allocator_count_shared(walk->volume, slice->nodes[i].address, 1, &shared);
        }
        if (shared != 0) {
            slice->end_block = slice->nodes[i].end_block;
            slice->usage->has_skipped = true;
            return result;
        }
        slice->usage->exclusive_blocks++;
    }
    return result != 0 || walk->is_held ? result : extent_walk_resume(walk);
}

// --- extents -------------------------------------------------------------------------------------

static bool note_extent(void *context, const struct extent *extent)
{
    struct slice *slice = context;
    if (slice->extent_count++ == EXTENT_WALK_SLICE)
        slice->end_block = MIN(slice->end_block, extent->file_block);
    if (extent->file_block >= slice->end_block)
        return false;
    if (extent->is_shared)
        slice->runs[slice->run_count++] = (struct run){extent->volume_block, extent->block_count};
    else if (extent->state == EXTENT_WRITTEN_RUN)
        slice->usage->exclusive_blocks += extent->block_count;
    return true;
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

// In the order of the groups, so that each one's lock is fetched once.
static int count_extents(struct slice *slice)
{
    struct extent_walk *walk = &slice->walk;
    int result =
        extent_map_iterate_from(&walk->inode, slice->usage->file_block, note_extent, slice);
    extent_walk_release(walk);
    qsort(slice->runs, slice->run_count, sizeof(slice->runs[0]), by_start);
    for (unsigned i = 0; result == 0 && i < slice->run_count; i++) {
        result = count_run(walk->volume, slice->runs[i], slice->usage);
        coroutine_pause_in_loop(walk->volume->scheduler, i);
    }
    return result;
}

// --- the whole file ------------------------------------------------------------------------------

// One figure is counted, and the other is the rest. The file may have shrunk meanwhile.
static int complete(struct inode *inode, struct file_usage *usage)
{
    uint64_t all = inode_block_count(inode), own_nodes = 0;
    int result = usage->has_skipped ? tree_count_nodes(&inode->tree, &own_nodes) : 0;
    uint64_t unseen = own_nodes + le64_get(inode_disk(inode)->unwritten_blocks);
    usage->exclusive_blocks = usage->has_skipped ? MIN(all, usage->exclusive_blocks + unseen)
                                                 : all - MIN(all, usage->shared_blocks);
    usage->shared_blocks = all - usage->exclusive_blocks;
    usage->is_complete = true;
    return result;
}

static int count_slice(struct slice *slice)
{
    struct file_usage *usage = slice->usage;
    if (!inode_is_regular(&slice->walk.inode) || usage->file_block >= EXTENT_FILE_BLOCKS)
        return complete(&slice->walk.inode, usage);
    int result = count_nodes(slice);
    if (result == 0 && slice->walk.is_held)
        result = count_extents(slice);
    usage->file_block = slice->end_block;
    return result;
}

int operation_count_usage(struct volume *volume, uint64_t inode, struct file_usage *usage)
{
    CLEANUP_FREE struct slice *slice = memory_new(sizeof(*slice));
    slice->walk = (struct extent_walk){.volume = volume, .number = inode};
    slice->usage = usage;
    slice->end_block = EXTENT_FILE_BLOCKS;
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = extent_walk_resume(&slice->walk);
    if (result == 0)
        result = count_slice(slice);
    extent_walk_release(&slice->walk);
    return result;
}
