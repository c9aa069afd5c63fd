// SPDX-License-Identifier: Apache-2.0
#include "fs/structures/late_nodes.h"

#include <errno.h>

#include "base/error.h"
#include "base/sabotage.h"
#include "fs/locks/cluster_lock.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/map_tree.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

int late_nodes_free(struct late_nodes *late, struct allocator_reservation *space,
                    struct journal_handle *handle, uint64_t block)
{
    struct volume *volume = late->inode->volume;
    if (late->phase == LATE_NODES_AWAITED || allocator_holds_group_of(space, block) ||
        !geometry_is_data_range(&volume->geometry, block, 1) || SABOTAGE(late_node_waits))
        return allocator_free_node(space, handle, block);
    if (late->phase == LATE_NODES_FREED) {
        late->patience.level = LOCK_PATIENCE_BRIEF;
        if (space->patience == NULL)
            allocator_set_impatient(space, &late->patience);
        return allocator_free_node(space, handle, block);
    }
    if (late->count == LATE_NODES_MAX)
        return -ERROR_JOURNAL_FULL;
    late->blocks[late->count++] = block;
    return cache_revoke(volume->cache, handle, block);
}

// An insertion that joins two extents may free yet another node.
int late_nodes_record(struct transaction *t)
{
    const struct late_nodes *late = &t->late_nodes;
    int result = 0;
    for (unsigned i = 0; result == 0 && i < late->count; i++) {
        struct extent past = {
            .block_count = 1, .volume_block = late->blocks[i], .state = EXTENT_UNWRITTEN_RUN};
        result = map_tree_next_past_block(late->inode, &past.file_block);
        if (result == 0)
            result = extent_map_insert(late->inode, t->handle, &past);
        t->volume->upcalls->past_blocks_note(t->volume, late->inode->number);
    }
    return result;
}

bool late_nodes_retry(struct transaction *t, const struct transaction *fresh, int result)
{
    bool defers = result == -EINPROGRESS && t->space.patience == &t->late_nodes.patience;
    bool waits = (result == -ENOSPC || result == -ERROR_JOURNAL_FULL) &&
                 t->late_nodes.phase == LATE_NODES_DEFERRED;
    if (!defers && !waits)
        return false;
    *t = *fresh;
    t->late_nodes.phase = defers ? LATE_NODES_DEFERRED : LATE_NODES_AWAITED;
    if (defers) {
        transaction_add_credits(t, LATE_NODES_MAX); // their revoke records
        transaction_add_cost(t, extent_map_change_cost(t->late_nodes.inode, 2 * LATE_NODES_MAX));
    }
    return true;
}
