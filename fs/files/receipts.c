// SPDX-License-Identifier: Apache-2.0
#include "fs/files/receipts.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/sabotage.h"
#include "fs/data/data_io.h"
#include "fs/files/file_map.h"
#include "fs/files/open_inode.h"
#include "fs/files/spare_blocks.h"
#include "fs/volume/volume.h"

enum {
    RUN_BLOCKS_MAX = 512,
    BLOCKS_MAX = 65536, // 256 MiB: the next worker reads them all while the guest waits
};

bool receipts_add(struct receipts *receipts, const struct extent *run, const void *data)
{
    uint32_t count = atomic_load_explicit(&receipts->count, memory_order_relaxed);
    if (count == RECEIPTS_MAX || receipts->block_count >= BLOCKS_MAX ||
        run->block_count > RUN_BLOCKS_MAX)
        return false;
    receipts->version = RECEIPTS_VERSION;
    receipts->block_count += (uint32_t)run->block_count;
    receipts->all[count] = (struct receipt){
        .file_block = run->file_block,
        .volume_block = run->volume_block,
        .block_count = (uint32_t)run->block_count,
        .checksum = crc32c(0, data, run->block_count * BLOCK_BYTES),
    };
    atomic_store_explicit(&receipts->count, count + 1, memory_order_release);
    return true;
}

void receipts_clear(struct receipts *receipts)
{
    atomic_store(&receipts->settled_count, 0);
    atomic_store(&receipts->count, 0);
    receipts->block_count = 0;
}

// --- the next worker -----------------------------------------------------------------------------

// What lies behind the size was never answered: growth waits for its commit.
static bool is_in_file(struct inode *inode, const struct receipt *receipt)
{
    uint64_t size_blocks = (inode_size(inode) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    return receipt->block_count <= RUN_BLOCKS_MAX && receipt->file_block < size_blocks &&
           receipt->block_count <= size_blocks - receipt->file_block &&
           geometry_is_data_range(&inode->volume->geometry, receipt->volume_block,
                                  receipt->block_count);
}

// 1: the LUN has what was written; 0: it has not; or an error.
static int verify(struct volume *volume, const struct receipt *receipt)
{
    size_t bytes = (size_t)receipt->block_count * BLOCK_BYTES;
    struct data_piece piece = {receipt->volume_block, receipt->block_count,
                               block_buffer_new(bytes)};
    int result = data_io_read(volume, &piece, 1);
    if (result == 0)
        result =
            crc32c(0, piece.buffer, bytes) == receipt->checksum || SABOTAGE(receipt_unverified);
    free(piece.buffer);
    return result;
}

// Blocks that the file does not own were allocated by a transaction that was lost: their write has
// not been answered.
static int redeem(struct open_inode *open, struct inode *inode, const struct receipt *receipt)
{
    struct extent run;
    for (uint64_t done = 0; done < receipt->block_count; done += run.block_count) {
        uint64_t place = receipt->volume_block + done, left = receipt->block_count - done;
        int result = file_map_lookup(inode, open, receipt->file_block + done, &run);
        if (result != 0)
            return result;
        run.block_count = run.block_count < left ? run.block_count : left;
        if (run.state == EXTENT_HOLE)
            result = spare_blocks_place_again(inode, place, &run);
        if (result != 0)
            return result == -ENOENT ? 0 : result;
        if (run.state == EXTENT_UNWRITTEN_RUN && run.volume_block == place)
            open_inode_add_written(open, &run, NULL);
    }
    return 0;
}

int receipts_restore(struct open_inode *open, struct inode *inode)
{
    const struct receipts *receipts = open->receipts;
    uint32_t count = atomic_load(&receipts->count);
    int result = 0;
    if (count > 0 && (receipts->version != RECEIPTS_VERSION || count > RECEIPTS_MAX))
        return -EPROTO;
    for (uint32_t i = 0; i < count && result == 0; i++) {
        const struct receipt *receipt = &receipts->all[i];
        result = is_in_file(inode, receipt) ? verify(open->volume, receipt) : 0;
        if (result == 1)
            result = redeem(open, inode, receipt);
    }
    return result;
}

int receipts_redeem(struct open_inode *open, struct inode *inode)
{
    int result = receipts_restore(open, inode);
    return result != 0 ? result : open_inode_flush(open, inode);
}

static int check_written(struct open_inode *open, struct inode *inode,
                         const struct receipt *receipt)
{
    struct extent run;
    for (uint64_t done = 0; done < receipt->block_count; done += run.block_count) {
        int result = file_map_lookup(inode, open, receipt->file_block + done, &run);
        if (result != 0)
            return result;
        if (run.state != EXTENT_WRITTEN_RUN || run.volume_block != receipt->volume_block + done)
            return -ESTALE;
    }
    return 0;
}

int receipts_check_acknowledged(struct open_inode *open, struct inode *inode)
{
    const struct receipts *receipts = open->receipts;
    int result = 0;
    for (uint32_t i = 0; i < receipts->settled_count && i < receipts->count && result == 0; i++)
        result = check_written(open, inode, &receipts->all[i]);
    return result;
}
