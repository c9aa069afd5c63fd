// SPDX-License-Identifier: Apache-2.0
#include "fs/files/zero_fill.h"

#include <errno.h>
#include <sys/param.h>

#include "base/sabotage.h"
#include "fs/data/data_io.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/open_inode.h"
#include "fs/files/write_offers.h"

// Zeros for what was not written of [block, end), which lies in one unwritten extent.
static int fill(struct open_inode *open, struct inode *inode, uint64_t block, uint64_t end)
{
    struct extent run;
    for (; block < end; block += run.block_count) {
        int result = file_map_lookup(inode, open, block, &run);
        if (result != 0)
            return result;
        run.block_count = MIN(run.block_count, end - block);
        if (run.state != EXTENT_UNWRITTEN_RUN)
            continue;
        if (!SABOTAGE(space_zeroes_unwritten))
            result = data_io_zero(open->volume, run.volume_block, run.block_count);
        if (result != 0)
            return result;
        written_ranges_add(&open->written, block, run.block_count);
        open->written_changes++;
        open->is_partly_shown = true; // I/O threads learn of the blocks when they ask
    }
    return 0;
}

// No written extent may reach behind the last block. Shortening an item needs no node.
static int cut_behind(struct open_inode *open, struct inode *inode, uint64_t first, uint64_t end)
{
    uint64_t unheld_end = end;
    // The caller is itself about to write there, and has not been acknowledged.
    if (block_ranges_is_held(&open->block_ranges, first, &unheld_end) || unheld_end < end)
        return -ENOSPC;
    return file_blocks_remove(inode, first, end - first);
}

int zero_fill_widen(struct open_inode *open, struct inode *inode, uint64_t block_count,
                    uint64_t *end_block)
{
    struct written_range range;
    struct extent extent;
    // The zeros would land on top of a write that is under way.
    write_offers_end(open);
    open_inode_end_writes(open);
    write_offers_collect(open);
    *end_block = EXTENT_FILE_BLOCKS;
    if (!written_ranges_find(&open->written, 0, &range))
        return 0;
    int result = extent_map_lookup(inode, range.file_block, &extent);
    if (result != 0)
        return result;
    *end_block = extent_end(&extent);
    if (extent.state != EXTENT_UNWRITTEN_RUN)
        return 0;
    uint64_t size_blocks = (open_inode_size(open, inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    uint64_t first = extent.file_block;
    uint64_t end = MIN(extent_end(&extent), MAX(size_blocks, range.file_block + 1));
    if (block_count == ZERO_FILL_WHOLE && end < extent_end(&extent))
        result = cut_behind(open, inode, end, extent_end(&extent));
    if ((end - first) / 2 >= block_count) {
        first +=
            MIN((range.file_block - first) / block_count * block_count, end - first - block_count);
        end = first + block_count;
    }
    *end_block = end;
    return result != 0 ? result : fill(open, inode, first, end);
}
