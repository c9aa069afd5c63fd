// SPDX-License-Identifier: Apache-2.0
// Where the nodes of a group's reference tree come from (rule 87). The tree can grow at any time,
// also when data has filled the group, so it then borrows blocks from other groups:
//
//   the group has room ──► its reserve
//   else, the volume allows borrowing ──► any group, like a node of an inode's tree
//   else ──► the group's last blocks ──► none left: the volume is asked to allow it
//
// Allowing it shuts older releases out, so it comes last: only where those would have failed.
#include <errno.h>
#include <stddef.h>

#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/volume/volume.h"

static const uint64_t refusal_ns = 1000000000;

static struct allocator_group *group_of(struct tree_nodes *nodes)
{
    return (struct allocator_group *)((char *)nodes -
                                      offsetof(struct allocator_group, reference_nodes));
}

static int ask_first(struct allocator_reservation *space)
{
    space->wants_borrowing = true;
    return allocator_retry(space, false);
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
    bool is_full = allocator_group_usable(group, space->purpose) == 0;
    bool has_feature = (space->volume->geometry.feature_incompat & FEATURE_INCOMPAT_BORROWING) != 0;
    if (is_full && group->allocator->may_borrow)
        return allocator_allocate_node(space, handle, block);
    if (is_full && has_feature && !space->is_borrowing_refused)
        return ask_first(space);
    int result = take_own(group, handle, block);
    if (result != -EAGAIN || space->needs_retry)
        return result;
    if (group->busy_block_count > 0 && space->commit_count == 0)
        return allocator_retry(space, true);
    if (group->allocator->may_borrow)
        return allocator_allocate_node(space, handle, block);
    return space->is_borrowing_refused || SABOTAGE(space_never_borrows) ? -ENOSPC
                                                                        : ask_first(space);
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

void allocator_borrow_ask(struct allocator_reservation *space)
{
    struct volume *volume = space->volume;
    struct allocator *allocator = volume->allocator;
    space->wants_borrowing = false;
    if (!allocator->may_borrow &&
        environment_boot_ns(volume->environment) >= allocator->borrowing_refused_until_ns) {
        if (volume->upcalls->volume_allow_borrowing(volume) == 0)
            allocator->may_borrow = true;
        else
            allocator->borrowing_refused_until_ns =
                environment_boot_ns(volume->environment) + refusal_ns;
    }
    space->is_borrowing_refused = !allocator->may_borrow;
}
