// SPDX-License-Identifier: Apache-2.0
#include "fs/files/spare_blocks.h"

#include <errno.h>

#include "fs/files/file_blocks.h"
#include "fs/structures/transaction.h"

static int find_from(struct inode *inode, uint64_t file_block, struct extent *spare)
{
    int result = extent_map_find(inode, file_block, spare);
    return result == 0 && spare->file_block >= FORMAT_FILE_PAST_BLOCK ? -ENOENT : result;
}

int spare_blocks_find(struct inode *inode, struct extent *spare)
{
    return find_from(inode, FORMAT_FILE_SPARE_BLOCK, spare);
}

int spare_blocks_provide(struct inode *inode, uint64_t wanted, struct extent *spare)
{
    uint64_t allocated;
    int result = spare_blocks_find(inode, spare);
    if (result != -ENOENT)
        return result;
    result = file_blocks_allocate(inode, FORMAT_FILE_SPARE_BLOCK, wanted, &allocated);
    return result != 0 ? result : spare_blocks_find(inode, spare);
}

struct placing {
    struct inode *inode;
    const struct extent *spare;
    uint64_t file_block;
    bool was_granted; // by quotas and free space, to an earlier worker
};

static int change_placing(struct transaction *t, void *context)
{
    const struct placing *placing = context;
    transaction_change_inode(t, placing->inode);
    return extent_map_move(placing->inode, t->handle, placing->spare, placing->file_block,
                           EXTENT_UNWRITTEN_RUN);
}

static int place(struct placing placing)
{
    struct inode *inode = placing.inode;
    struct transaction t;
    transaction_init(&t, inode->volume, placing.spare->volume_block);
    if (placing.was_granted)
        allocator_allow_margin(&t.space);
    transaction_add_cost(&t, extent_map_remove_cost(inode, 1));
    transaction_add_cost(&t, extent_map_insert_cost(inode));
    return transaction_run(&t, change_placing, &placing);
}

int spare_blocks_place(struct inode *inode, const struct extent *spare, uint64_t file_block)
{
    return place((struct placing){inode, spare, file_block, false});
}

int spare_blocks_place_again(struct inode *inode, uint64_t volume_block, struct extent *run)
{
    struct extent spare;
    int result = spare_blocks_find(inode, &spare);
    while (result == 0 && volume_block - spare.volume_block >= spare.block_count)
        result = find_from(inode, spare.file_block + spare.block_count, &spare);
    if (result != 0)
        return result;
    uint64_t skipped = volume_block - spare.volume_block, left = spare.block_count - skipped;
    spare.file_block += skipped;
    spare.volume_block = run->volume_block = volume_block;
    spare.block_count = run->block_count = left < run->block_count ? left : run->block_count;
    run->state = EXTENT_UNWRITTEN_RUN;
    return place((struct placing){inode, &spare, run->file_block, true});
}
