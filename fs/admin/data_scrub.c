// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/data_scrub.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/block/medium.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/scrub/scrub.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume.h"
#include "fs/walks/extent_walk.h"

enum { UNIT_BLOCKS = 16, PIECE_BLOCKS = 256 };

struct slice {
    struct extent extents[EXTENT_WALK_SLICE]; // those with data
    unsigned count, seen_count;
    uint64_t next_block; // of the file
    uint64_t end_block;  // its size
};

static bool add_extent(void *context, const struct extent *extent)
{
    struct slice *slice = context;
    struct extent rest = extent_from(extent, slice->next_block);
    if (rest.file_block >= slice->end_block)
        return false;
    rest.block_count = MIN(rest.block_count, slice->end_block - rest.file_block);
    slice->next_block = extent_end(&rest);
    if (rest.state == EXTENT_WRITTEN_RUN)
        slice->extents[slice->count++] = rest;
    return ++slice->seen_count < EXTENT_WALK_SLICE;
}

static int read_slice(struct volume *volume, uint64_t inode, struct slice *slice)
{
    struct extent_walk walk;
    slice->count = slice->seen_count = 0;
    int result = extent_walk_begin(&walk, volume, inode);
    if (result == 0 && inode_is_regular(&walk.inode)) {
        slice->end_block = howmany(inode_size(&walk.inode), BLOCK_BYTES);
        result = extent_walk_iterate(&walk, slice->next_block, add_extent, slice);
    }
    extent_walk_release(&walk);
    return result;
}

// The piece was read without the lock, so the file may have other blocks there by now.
static int note_lost(struct volume *volume, uint64_t inode, const struct extent *piece,
                     const bool *is_lost)
{
    struct extent_walk walk;
    int result = extent_walk_begin(&walk, volume, inode);
    for (uint64_t i = 0; i < piece->block_count && result == 0; i++) {
        struct extent now;
        if (!is_lost[i] || !inode_is_regular(&walk.inode))
            continue;
        result = extent_map_lookup(&walk.inode, piece->file_block + i, &now);
        if (result == 0 && now.state == EXTENT_WRITTEN_RUN &&
            extent_from(&now, piece->file_block + i).volume_block == piece->volume_block + i)
            lost_data_note(volume, inode, inode_generation(&walk.inode), piece->file_block + i,
                           piece->volume_block + i);
    }
    extent_walk_release(&walk);
    return result;
}

static int read_piece(struct data_scrub *data, uint64_t inode, const struct extent *piece)
{
    struct volume *volume = data->volume;
    CLEANUP_FREE void *buffer = block_buffer_new_unfilled(piece->block_count * BLOCK_BYTES);
    bool is_lost[PIECE_BLOCKS];
    int result = medium_read(volume->device, volume->scheduler, piece->volume_block,
                             piece->block_count, buffer, is_lost);
    if (result == 0 && piece->is_shared) {
        uint64_t end = (piece->volume_block + piece->block_count) / UNIT_BLOCKS;
        for (uint64_t unit = howmany(piece->volume_block, UNIT_BLOCKS); unit < end; unit++)
            block_set_add(&data->sound_units, unit);
    }
    if (result == -ERROR_BLOCK_UNREADABLE)
        result = note_lost(volume, inode, piece, is_lost);
    return result != 0 ? result : scrub_count_reads(data->scrub, piece->block_count);
}

static bool is_known_sound(const struct data_scrub *data, const struct extent *extent,
                           uint64_t volume_block)
{
    return extent->is_shared && block_set_has(&data->sound_units, volume_block / UNIT_BLOCKS);
}

// In pieces that end with a unit, and of which all units or none are known to be sound.
static int read_extent(struct data_scrub *data, uint64_t inode, const struct extent *extent)
{
    int result = 0;
    for (uint64_t block = extent->file_block; block < extent_end(extent) && result == 0;) {
        struct extent piece = extent_from(extent, block);
        bool is_known = is_known_sound(data, extent, piece.volume_block);
        uint64_t count = UNIT_BLOCKS - piece.volume_block % UNIT_BLOCKS;
        while (count + UNIT_BLOCKS <= PIECE_BLOCKS &&
               is_known_sound(data, extent, piece.volume_block + count) == is_known)
            count += UNIT_BLOCKS;
        piece.block_count = MIN(piece.block_count, count);
        block += piece.block_count;
        result = is_known ? scrub_count_reads(data->scrub, 0) : read_piece(data, inode, &piece);
    }
    return result;
}

int data_scrub_file(struct data_scrub *data, uint64_t inode)
{
    CLEANUP_FREE struct slice *slice = memory_new(sizeof(*slice));
    int result;
    do {
        result = read_slice(data->volume, inode, slice);
        for (unsigned i = 0; i < slice->count && result == 0; i++)
            result = read_extent(data, inode, &slice->extents[i]);
        if (result == 0)
            result = scrub_count_reads(data->scrub, 0);
    } while (result == 0 && slice->seen_count == EXTENT_WALK_SLICE);
    // Damaged metadata has been reported by whoever met it.
    return result == -ESTALE || error_is_check(result) ? volume_check(data->volume) : result;
}

void data_scrub_deinit(struct data_scrub *data)
{
    block_set_deinit(&data->sound_units);
}
