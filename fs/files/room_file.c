// SPDX-License-Identifier: Apache-2.0
#include "fs/files/room_file.h"

#include "base/sabotage.h"
#include "fs/files/live_inode.h"
#include "fs/format/format_find.h"
#include "fs/locks/lock_set.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/transaction.h"
#include "fs/volume/volume.h"

struct taking {
    struct inode inode;
    uint64_t file_block;
    const struct allocator_wish *wish;
    struct block_run run;
};

static int change_map(struct transaction *t, void *context)
{
    struct taking *taking = context;
    transaction_change_inode(t, &taking->inode);
    int result = allocator_allocate_wish(&t->space, t->handle, taking->wish, &taking->run);
    struct extent extent = {
        .file_block = taking->file_block,
        .block_count = taking->run.block_count,
        .volume_block = taking->run.start_block,
        .state = EXTENT_UNWRITTEN_RUN,
    };
    return result != 0 ? result : extent_map_insert(&taking->inode, t->handle, &extent);
}

int room_file_take(struct volume *volume, uint64_t number, uint64_t file_block,
                   const struct allocator_wish *wish, struct block_run *run)
{
    struct taking taking = {.file_block = file_block, .wish = wish};
    struct transaction t;
    LOCK_SET(set);
    int result = live_inode_acquire(&taking.inode, &set, volume, number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    transaction_init(&t, volume, number);
    transaction_add_cost(&t, extent_map_insert_cost(&taking.inode));
    transaction_add_space_changes(&t, 1);
    result = allocator_want_wish(&t.space, wish);
    if (result == 0)
        result = transaction_run(&t, change_map, &taking);
    live_inode_release(&taking.inode, &set);
    if (result == 0)
        *run = taking.run;
    return result;
}

// The table of an indirect LUN stands in the first blocks of its file.
int room_file_may_end(struct inode *inode)
{
    struct volume *volume = inode->volume;
    struct geometry now;
    struct extent first;
    if (inode_mode(inode) != (S_IFREG | ROOM_FILE_MODE) || inode_uid(inode) != 0)
        return 0;
    int result = format_superblock_read_first(volume->device, volume->scheduler, &now);
    if (result == 0)
        result = extent_map_lookup(inode, 0, &first);
    if (result != 0)
        return result;
    uint64_t table_block = geometry_indirect_target(&now) & FORMAT_LUN_TABLE_MASK;
    if (first.state != EXTENT_HOLE && first.volume_block == table_block)
        return SABOTAGE(lun_room_freed_in_use) ? 0 : -EBUSY;
    return now.lun_epoch == volume->lun_epoch && now.slot_count == volume->geometry.slot_count
               ? 0
               : -ESTALE;
}
