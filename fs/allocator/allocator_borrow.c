// SPDX-License-Identifier: Apache-2.0
// Where the nodes of a group's reference tree come from (rule 87). The tree can grow at any time,
// also when data has filled the group, so it then borrows blocks from other groups:
//
//   the group has room ──► its reserve
//   else ──► any group, like a node of an inode's tree
#include <errno.h>
#include <stddef.h>

#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/volume/volume.h"

static struct allocator_group *group_of(struct tree_nodes *nodes)
{
    return (struct allocator_group *)((char *)nodes -
                                      offsetof(struct allocator_group, reference_nodes));
}

// -EAGAIN of its own: the reserve is empty.
static int take_own(struct allocator_group *group, struct journal_handle *handle, uint64_t *block)
{
    struct tree_nodes *reserve = &group->extents.nodes;
    int result = allocator_group_prepare(group, handle);
    return result != 0 ? result : reserve->allocate(reserve, handle, block);
}

static int node_allocate(struct tree_nodes *nodes, struct journal_handle *handle, uint64_t *block)
{
    struct allocator_group *group = group_of(nodes);
    struct allocator_reservation *space = group->user;
    bool may_borrow = space->volume->may_borrow && !SABOTAGE(space_never_borrows);
    if (may_borrow && allocator_group_usable(group, space->purpose) == 0)
        return allocator_allocate_node(space, handle, block);
    int result = take_own(group, handle, block);
    if (result != -EAGAIN || space->needs_retry)
        return result;
    if (group->busy_block_count > 0 && space->commit_count == 0)
        return allocator_retry(space, true);
    return may_borrow ? allocator_allocate_node(space, handle, block) : -ENOSPC;
}

static int node_release(struct tree_nodes *nodes, struct journal_handle *handle, uint64_t block)
{
    return allocator_free_node(group_of(nodes)->user, handle, block);
}

void allocator_borrow_init(struct allocator_group *group)
{
    group->reference_nodes = (struct tree_nodes){node_allocate, node_release};
    group->references.tree.nodes = &group->reference_nodes;
}
