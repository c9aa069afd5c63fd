// SPDX-License-Identifier: Apache-2.0
// Zeroes on the LUN where a file has blocks and nothing was written yet. Then its first writes
// change no map, and lanes do them.
//
//   LOCK_INODE EX ─► writes of the core done ─► a run of unwritten blocks: zeroes ─► written in the
//                                                                       map, with the data (rule 5)
//
// A write that is on its way there is waited for: the zeroes would land on top of it. Others that
// write there first wait for the lock, some 10 ms; lanes go on.
#include <errno.h>

#include "base/sabotage.h"
#include "fs/data/data_io.h"
#include "fs/files/file_map.h"
#include "fs/files/held_appends.h"
#include "fs/files/open_inode.h"
#include "fs/files/write_offers.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"

enum { STEP_BLOCKS = 2048 }; // 8 MiB

// The next run of unwritten blocks inside the file, from `block` on; none if its count is 0.
static int find_unwritten(struct inode *inode, struct open_inode *open, uint64_t block,
                          struct extent *run)
{
    uint64_t end = (open_inode_size(open, inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    while (block < end) {
        int result = file_map_lookup(inode, open, block, run);
        if (result != 0)
            return result;
        if (run->block_count > end - block)
            run->block_count = end - block;
        if (run->state == EXTENT_UNWRITTEN_RUN)
            return 0;
        block += run->block_count;
    }
    *run = (struct extent){.file_block = block};
    return 0;
}

static int zero_next(struct inode *inode, struct open_inode *open, void *context)
{
    uint64_t *offset = context;
    struct extent run;
    if (open == NULL)
        return -EBADF;
    if (!SABOTAGE(zero_beside_writes))
        open_inode_end_writes(open);
    write_offers_end(open);
    int result = held_appends_store(open, inode);
    if (result == 0)
        result = find_unwritten(inode, open, *offset / BLOCK_BYTES, &run);
    if (result == 0 && run.block_count == 0)
        *offset = OPERATION_FILE_END;
    if (result != 0 || run.block_count == 0)
        return result;
    if (run.block_count > STEP_BLOCKS)
        run.block_count = STEP_BLOCKS;
    result = data_io_zero(inode->volume, run.volume_block, run.block_count);
    if (result != 0)
        return result;
    open_inode_add_written(open, &run, NULL);
    *offset = (run.file_block + run.block_count) * BLOCK_BYTES;
    return open_inode_flush(open, inode);
}

int operation_zero(struct volume *volume, uint64_t inode, uint64_t *offset)
{
    int result = transaction_check_writable(volume);
    return result != 0 ? result : operation_step_file(volume, inode, zero_next, offset);
}
