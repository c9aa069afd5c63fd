// SPDX-License-Identifier: Apache-2.0
#include "fs/files/log_stream.h"

#include <sys/param.h>

#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/data/data_io.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_map.h"
#include "fs/files/open_inode.h"
#include "fs/files/write_offers.h"

enum {
    LENGTH_MIN = 2,        // flushes that continue a stream before it counts
    WRITE_BLOCKS_MAX = 16, // 64 KiB: for longer writes the commit costs little
    AHEAD_BLOCKS = 128,    // 512 KiB, for which the flush that writes them waits
};

static bool is_log(const struct open_inode *open, uint64_t first_block, uint64_t end_block)
{
    return open->log.length >= LENGTH_MIN && first_block == open->log.end_block &&
           end_block - first_block <= WRITE_BLOCKS_MAX;
}

uint64_t log_stream_blocks_to_copy(const struct open_inode *open, const struct inode *inode,
                                   uint64_t first_block, uint64_t end_block)
{
    bool is_inside = end_block + COPY_UNIT_BLOCKS + AHEAD_BLOCKS <= inode_size(inode) / BLOCK_BYTES;
    return is_log(open, first_block, end_block) && is_inside && !allocator_is_short(open->volume)
               ? AHEAD_BLOCKS - COPY_UNIT_BLOCKS
               : 0;
}

// They need no record, because they read the same whether or not the commit comes. A write over
// them does, if the flush fails.
static int write_zeroes(struct open_inode *open, struct inode *inode, uint64_t block)
{
    struct extent run;
    uint64_t end = MIN(block + AHEAD_BLOCKS, inode_size(inode) / BLOCK_BYTES);
    if (block >= end)
        return 0;
    open_inode_end_writes(open);
    if (!SABOTAGE(receipt_zeroes_beside_lanes))
        write_offers_take_back(open, block, end);
    int result = file_map_lookup(inode, open, block, &run);
    if (result != 0 || run.state != EXTENT_UNWRITTEN_RUN || run.is_frozen || run.is_shared)
        return result;
    run.block_count = MIN(run.block_count, end - block);
    if (data_io_zero(open->volume, run.volume_block, run.block_count) != 0)
        return 0; // a thin LUN may be full, which must not fail the flush
    written_ranges_add(&open->written, block, run.block_count);
    open->written_changes++;
    open->lacks_receipts = true;
    open->log.end_block = block + run.block_count;
    return 0;
}

// A stream begins only with a flush that follows a single write.
int log_stream_follow(struct open_inode *open, struct inode *inode)
{
    struct written_range range;
    write_offers_collect(open);
    bool continues = written_ranges_find(&open->written, open->log.end_block, &range) &&
                     range.file_block == open->log.end_block;
    if (!continues && (open->written.count != 1 || !written_ranges_find(&open->written, 0, &range)))
        return 0;
    uint64_t end_block = range.file_block + range.block_count;
    bool is_ahead = is_log(open, range.file_block, end_block);
    open->log =
        (struct log_stream){end_block, continues ? MIN(open->log.length + 1, LENGTH_MIN) : 0};
    return is_ahead ? write_zeroes(open, inode, end_block) : 0;
}
