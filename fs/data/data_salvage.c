// SPDX-License-Identifier: Apache-2.0
#include "fs/data/data_salvage.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/medium.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume.h"

// The sectors with the bytes [from, to) of block `index` of the piece, which is not wholly
// readable.
static int read_sectors(struct volume *volume, const struct file_piece *at, uint64_t index,
                        size_t from, size_t to)
{
    size_t sector = volume->device->sector_bytes;
    size_t first = from / sector * sector, length = roundup(to, sector) - first;
    uint64_t block = at->piece.volume_block + index;
    if (from >= to)
        return 0;
    if (length < BLOCK_BYTES) {
        CLEANUP_FREE uint8_t *aligned = block_buffer_new(length);
        int result = block_device_read(volume->device, volume->scheduler,
                                       block * BLOCK_BYTES + first, aligned, length);
        memcpy((uint8_t *)at->piece.buffer + index * BLOCK_BYTES + first, aligned, length);
        if (!medium_is_suspected(result))
            return result;
    }
    return lost_data_note(volume, at->inode, at->generation, at->file_block + index, block);
}

int data_salvage_range(struct volume *volume, const struct file_piece *at, uint64_t offset,
                       uint64_t end)
{
    const struct data_piece *piece = &at->piece;
    CLEANUP_FREE bool *is_lost = memory_new(piece->block_count * sizeof(*is_lost));
    int result = medium_read(volume->device, volume->scheduler, piece->volume_block,
                             piece->block_count, piece->buffer, is_lost);
    if (result != -ERROR_BLOCK_UNREADABLE)
        return result;
    result = 0;
    for (uint64_t i = 0; i < piece->block_count; i++) {
        uint64_t begin = (at->file_block + i) * BLOCK_BYTES;
        if (!is_lost[i] || end <= begin)
            continue;
        int read = read_sectors(volume, at, i, MAX(offset, begin) - begin,
                                MIN(end - begin, (uint64_t)BLOCK_BYTES));
        result = result != 0 ? result : read;
    }
    return result;
}

int data_salvage_around(struct volume *volume, const struct file_piece *at, size_t from, size_t to)
{
    int result = medium_read(volume->device, volume->scheduler, at->piece.volume_block, 1,
                             at->piece.buffer, NULL);
    if (result != -ERROR_BLOCK_UNREADABLE)
        return result;
    result = read_sectors(volume, at, 0, 0, from);
    return result != 0 ? result : read_sectors(volume, at, 0, to, BLOCK_BYTES);
}
