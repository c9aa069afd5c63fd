// SPDX-License-Identifier: Apache-2.0
#include "fs/check/lost_nodes.h"

#include "base/memory.h"
#include "fs/check/check.h"

void lost_nodes_pass(struct lost_nodes *lost, uint64_t inode, uint64_t file_block)
{
    struct lost_node *last = lost->count > 0 ? &lost->all[lost->count - 1] : NULL;
    if (last != NULL && last->inode == inode && last->next_block == UINT64_MAX &&
        file_block >= last->place.end)
        last->next_block = file_block;
}

void lost_nodes_add(struct check *check, const struct lost_node *node)
{
    struct lost_nodes *lost = &check->lost_nodes;
    if (check->space.is_off || check->online != NULL)
        return;
    lost_nodes_pass(lost, node->inode, node->place.low);
    lost->all = memory_resize(lost->all, lost->count + 1, sizeof(*lost->all));
    lost->all[lost->count] = *node;
    lost->all[lost->count++].next_block = UINT64_MAX;
}
