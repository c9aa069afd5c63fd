// SPDX-License-Identifier: Apache-2.0
#include "fs/files/file_defragment.h"

#include <errno.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "fs/allocator/allocator.h"
#include "fs/data/block_exchange.h"
#include "fs/data/data_io.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/open_inode.h"
#include "fs/files/spare_blocks.h"
#include "fs/volume/volume.h"

enum {
    LONG_BLOCKS = 4096,                  // 16 MiB: runs of that length stay where they are
    WINDOW_BLOCKS_MAX = 4 * LONG_BLOCKS, // moved to one new run
    MOVE_BLOCKS_MAX = 256,               // 1 MiB: for which lanes are kept out once
    PARTS_MAX = 64,                      // exchanged in one transaction
};

static void begin_at(struct extent *extent, uint64_t file_block)
{
    uint64_t skipped = file_block > extent->file_block ? file_block - extent->file_block : 0;
    extent->file_block += skipped;
    extent->volume_block += skipped;
    extent->block_count -= skipped;
}

// --- the plan ------------------------------------------------------------------------------------

// Extents that follow each other in the file. Those that do so on the volume, too, are one run.
struct stretch {
    uint64_t first, end;
    uint64_t volume_end; // of its last extent
    unsigned run_count;
    uint64_t second_run_end;
};

static void begin_stretch(struct stretch *stretch, uint64_t file_block)
{
    *stretch = (struct stretch){.first = file_block, .end = file_block};
}

static void add_extent(struct stretch *stretch, const struct extent *extent)
{
    if (stretch->run_count == 0 || extent->volume_block != stretch->volume_end)
        stretch->run_count++;
    stretch->end = extent_end(extent);
    stretch->volume_end = extent->volume_block + extent->block_count;
    if (stretch->run_count <= 2)
        stretch->second_run_end = stretch->end;
}

// Long enough, and what follows is no part of its last run.
static bool is_full(const struct stretch *stretch, const struct extent *next)
{
    uint64_t count = stretch->end - stretch->first;
    bool goes_on = next->volume_block == stretch->volume_end;
    return goes_on ? count >= WINDOW_BLOCKS_MAX && stretch->run_count > 1 : count >= LONG_BLOCKS;
}

static bool plan_extent(void *context, const struct extent *extent)
{
    struct stretch *stretch = context;
    struct extent next = *extent;
    begin_at(&next, stretch->end);
    bool stays = next.state == EXTENT_HOLE || next.is_shared || next.block_count >= LONG_BLOCKS;
    if (stays || is_full(stretch, &next)) {
        if (stretch->run_count > 1)
            return false;
        begin_stretch(stretch, stays ? extent_end(&next) : next.file_block);
    }
    if (!stays)
        add_extent(stretch, &next);
    return true;
}

// As long a run as there is, `*count` blocks; -ENOSPC if the free space is in shorter pieces than
// would help: two runs at least are to become one.
static int take_spare(struct inode *inode, const struct stretch *stretch, uint64_t *count)
{
    uint64_t goal, half_group = geometry_ag_block_count(&inode->volume->geometry, 0) / 2;
    uint64_t least = stretch->second_run_end - stretch->first;
    *count = stretch->end - stretch->first;
    int result = file_map_goal(inode, stretch->first, &goal);
    if (result == 0)
        result = file_blocks_allocate_spare(inode, *count, goal, 0);
    if (result == -ENOSPC) // in pieces there: a group that is half empty has longer ones
        result = file_blocks_allocate_spare(inode, *count, 0, half_group);
    while (result == -ENOSPC && *count > least) {
        *count -= (*count + 3) / 4;
        *count = *count > least ? *count : least;
        result = file_blocks_allocate_spare(inode, *count, goal, 0);
    }
    return result;
}

// Another node may have made room since this one last looked.
static bool is_short(struct volume *volume)
{
    struct allocator_summary summary;
    if (allocator_is_short(volume))
        allocator_summary_get(volume, &summary);
    return allocator_is_short(volume);
}

int file_defragment_plan(struct inode *inode, struct defragment_window *window)
{
    struct stretch stretch;
    uint64_t count;
    begin_stretch(&stretch, window->at);
    int result = extent_map_iterate(inode, window->at, plan_extent, &stretch);
    window->at = window->end = stretch.run_count > 1 ? stretch.first : EXTENT_FILE_BLOCKS;
    if (result != 0 || stretch.run_count < 2)
        return result;
    if (is_short(inode->volume))
        return -ENOSPC;
    result = take_spare(inode, &stretch, &count);
    if (result == 0)
        window->end = stretch.first + count;
    else if (result == -ENOSPC)
        window->at = window->end = stretch.end;
    return result == -ENOSPC ? 0 : result;
}

// --- moving --------------------------------------------------------------------------------------

struct move {
    uint64_t at, end;
    struct extent parts[PARTS_MAX];
    unsigned count;
    uint64_t skipped_to; // it begins with what stays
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
    if (part.state == EXTENT_HOLE || part.is_shared) { // since the plan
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
    struct block_exchange exchange = {inode, move->parts, move->count, *spare, false};
    int result;
    while ((result = block_exchange_run(&exchange)) == -ERROR_JOURNAL_FULL && exchange.count > 1)
        exchange.count /= 2;
    move->count = exchange.count;
    move->at = extent_end(&move->parts[move->count - 1]);
    return result;
}

// Lanes read and write there from now on.
static void show_lanes(struct open_inode *open, const struct move *move, uint64_t volume_block)
{
    for (unsigned i = 0; i < move->count && open != NULL; i++) {
        const struct extent *part = &move->parts[i];
        uint64_t place = volume_block + (part->file_block - move->parts[0].file_block);
        struct pass_extent extent = {part->file_block, place, part->block_count, false};
        if (part->state == EXTENT_WRITTEN_RUN)
            pass_replace(&open->pass, &extent);
    }
}

static int move_parts(struct inode *inode, struct open_inode *open, struct move *move,
                      const struct extent *spare)
{
    move->buffer = block_buffer_new((move->at - move->parts[0].file_block) * BLOCK_BYTES);
    int result = copy_data(inode->volume, move, spare->volume_block);
    free(move->buffer);
    if (result == 0)
        result = exchange(inode, move, spare);
    if (result != 0)
        return result;
    show_lanes(open, move, spare->volume_block);
    if (open != NULL)
        open_inode_note_aside(open);
    return 0;
}

static int move_some(struct inode *inode, struct open_inode *open, struct defragment_window *window)
{
    struct extent spare;
    struct move move = {.at = window->at, .end = window->end};
    int result = spare_blocks_find(inode, &spare);
    if (result == -ENOENT) {
        window->end = window->at; // writes have taken them
        return 0;
    }
    uint64_t room = spare.block_count < MOVE_BLOCKS_MAX ? spare.block_count : MOVE_BLOCKS_MAX;
    if (move.end > move.at + room)
        move.end = move.at + room;
    if (result == 0)
        result = extent_map_iterate(inode, window->at, add_part, &move);
    if (result == 0 && move.count > 0)
        result = move_parts(inode, open, &move, &spare);
    else if (result == 0) // a hole, or blocks that others own by now; or the file ends here
        move.at = move.skipped_to != 0 ? move.skipped_to : window->end;
    if (result == 0)
        window->at = move.at;
    return result;
}

int file_defragment_move(struct inode *inode, struct open_inode *open,
                         struct defragment_window *window)
{
    open_inode_begin_move(open);
    int result = open_inode_flush(open, inode);
    if (result == 0)
        result = move_some(inode, open, window);
    open_inode_end_move(open);
    return result;
}
