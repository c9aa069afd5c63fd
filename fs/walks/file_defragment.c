// SPDX-License-Identifier: Apache-2.0
#include "fs/walks/file_defragment.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/data/block_exchange.h"
#include "fs/data/data_io.h"
#include "fs/files/file_blocks.h"
#include "fs/files/open_inode.h"
#include "fs/files/spare_blocks.h"
#include "fs/locks/freeze.h"
#include "fs/volume/volume.h"

enum {
    MOVE_BLOCKS_MAX = 256, // 1 MiB: for which lanes are kept out once
    PARTS_MAX = 64,        // exchanged in one transaction
};

static void begin_at(struct extent *extent, uint64_t file_block)
{
    uint64_t skipped = file_block > extent->file_block ? file_block - extent->file_block : 0;
    extent->file_block += skipped;
    extent->volume_block += skipped;
    extent->block_count -= skipped;
}

// --- the new run ---------------------------------------------------------------------------------

// Another node may have made room since this one last looked.
static bool is_short(struct volume *volume)
{
    struct allocator_summary summary;
    if (allocator_is_short(volume))
        allocator_summary_get(volume, &summary);
    return allocator_is_short(volume);
}

int file_defragment_prepare(struct volume *volume, uint64_t inode,
                            const struct defragment_window *window)
{
    struct allocator_reservation space;
    int result = is_short(volume) ? -ENOSPC : freeze_enter(volume->freeze);
    if (result != 0)
        return result;
    allocator_reservation_init(&space, volume, window->goal != 0 ? window->goal : inode);
    allocator_want_data(&space, window->end - window->at, window->end - window->at);
    allocator_set_optional(&space);
    if (allocator_reserve(&space) == 0) // an error is left for the allocation to meet
        allocator_release(&space);
    freeze_leave(volume->freeze);
    return 0;
}

int file_defragment_end(struct inode *inode)
{
    return file_blocks_remove(inode, SPARE_BLOCKS_FOR_MOVES,
                              FORMAT_FILE_RESERVE_BLOCK - SPARE_BLOCKS_FOR_MOVES);
}

int file_defragment_begin(struct inode *inode, struct open_inode *open,
                          struct defragment_window *window)
{
    uint64_t half_group = geometry_ag_block_count(&inode->volume->geometry, 0) / 2;
    uint64_t count = window->end - window->at, least = window->least_end - window->at;
    int result = file_defragment_end(inode); // a crash may have left a run
    if (result != 0)
        return result;
    result = file_blocks_allocate_spare(inode, count, window->goal, 0);
    if (result == -ENOSPC) // in pieces there: a group that is half empty has longer ones
        result = file_blocks_allocate_spare(inode, count, 0, half_group);
    while (result == -ENOSPC && count > least) {
        count = MAX(count * 3 / 4, least);
        result = file_blocks_allocate_spare(inode, count, window->goal, 0);
    }
    if (result == 0)
        window->end = window->at + count;
    if (result == 0 && open != NULL)
        open_inode_note_aside(open);
    return result;
}

// --- moving --------------------------------------------------------------------------------------

struct move {
    uint64_t at, end;
    struct extent parts[PARTS_MAX];
    unsigned count;
    uint64_t skipped_to; // it begins with what stays
    bool takes_shared;
    uint8_t *buffer;
};

static bool add_part(void *context, const struct extent *extent)
{
    struct move *move = context;
    struct extent part = *extent;
    begin_at(&part, move->at);
    if (part.file_block >= move->end || move->count == PARTS_MAX)
        return false;
    if (extent_end(&part) > move->end)
        part.block_count = move->end - part.file_block;
    if (part.state == EXTENT_HOLE || (part.is_shared && !move->takes_shared)) { // since the plan
        if (move->count == 0)
            move->skipped_to = extent_end(&part);
        return false;
    }
    move->parts[move->count++] = part;
    move->at = extent_end(&part);
    return true;
}

// Written parts, each at its place in the buffer; `volume_block` of the first: 0 for where they
// are.
static size_t pieces_of(const struct move *move, uint64_t volume_block, struct data_piece *pieces)
{
    size_t count = 0;
    for (unsigned i = 0; i < move->count; i++) {
        const struct extent *part = &move->parts[i];
        uint64_t skipped = part->file_block - move->parts[0].file_block;
        uint64_t place = volume_block != 0 ? volume_block + skipped : part->volume_block;
        struct data_piece *last = count > 0 ? &pieces[count - 1] : NULL;
        if (part->state != EXTENT_WRITTEN_RUN)
            continue;
        if (last != NULL && last->volume_block + last->block_count == place &&
            (uint8_t *)last->buffer + last->block_count * BLOCK_BYTES ==
                move->buffer + skipped * BLOCK_BYTES)
            last->block_count += part->block_count;
        else
            pieces[count++] =
                (struct data_piece){place, part->block_count, move->buffer + skipped * BLOCK_BYTES};
    }
    return count;
}

static int copy_data(struct volume *volume, struct move *move, uint64_t volume_block)
{
    struct data_piece pieces[PARTS_MAX];
    size_t count = pieces_of(move, 0, pieces);
    if (count == 0)
        return 0;
    int result = data_io_read(volume, pieces, count);
    count = pieces_of(move, volume_block, pieces);
    return result != 0 ? result : data_io_write(volume, pieces, count);
}

// As many of the parts as the journal has room for.
static int exchange(struct inode *inode, struct move *move, const struct extent *spare)
{
    struct block_exchange exchange = {inode, move->parts, move->count, *spare, .is_written = false};
    int result;
    while ((result = block_exchange_run(&exchange)) == -ERROR_JOURNAL_FULL && exchange.count > 1)
        exchange.count /= 2;
    move->count = exchange.count;
    move->at = extent_end(&move->parts[move->count - 1]);
    return result;
}

// Lanes read and write there from now on.
static void note_moved(struct open_inode *open, const struct move *move, uint64_t volume_block,
                       struct defragment_window *window)
{
    for (unsigned i = 0; i < move->count; i++) {
        const struct extent *part = &move->parts[i];
        uint64_t place = volume_block + (part->file_block - move->parts[0].file_block);
        struct pass_extent extent = {part->file_block, place, part->block_count, false, false};
        if (part->state != EXTENT_WRITTEN_RUN)
            continue;
        window->copied_blocks += part->block_count;
        if (open != NULL)
            pass_replace(&open->pass, &extent);
    }
    if (open != NULL)
        open_inode_note_aside(open);
    if (move->count > 0)
        window->at = move->at;
    else // a hole, or blocks that others own by now; or the file ends here
        window->at = move->skipped_to != 0 ? move->skipped_to : window->end;
}

static int move_closed(struct inode *inode, struct open_inode *open, struct move *move,
                       const struct extent *spare)
{
    int result = open_inode_flush(open, inode);
    if (result == 0)
        result = extent_map_iterate(inode, move->at, add_part, move);
    if (result != 0 || move->count == 0)
        return result;
    move->buffer = block_buffer_new((move->at - move->parts[0].file_block) * BLOCK_BYTES);
    result = copy_data(inode->volume, move, spare->volume_block);
    free(move->buffer);
    return result != 0 ? result : exchange(inode, move, spare);
}

int file_defragment_move(struct inode *inode, struct open_inode *open,
                         struct defragment_window *window)
{
    struct extent spare;
    struct move move = {.at = window->at, .takes_shared = window->moves_shared};
    int result = extent_map_find(inode, SPARE_BLOCKS_FOR_MOVES, &spare);
    if (result == -ENOENT || (result == 0 && spare.file_block >= FORMAT_FILE_RESERVE_BLOCK)) {
        window->end = window->at; // a freeze, a close or a lack of space has returned them
        return 0;
    }
    if (result != 0)
        return result;
    move.end = MIN(window->end, move.at + MIN(spare.block_count, MOVE_BLOCKS_MAX));
    if (!SABOTAGE(move_beside_lanes))
        open_inode_close_range(open, move.at, move.end);
    result = move_closed(inode, open, &move, &spare);
    open_inode_open_range(open);
    if (result == 0)
        note_moved(open, &move, spare.volume_block, window);
    return result;
}
