// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/lun_room.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/files/room_file.h"
#include "fs/format/format_change.h"
#include "fs/format/lun_table_store.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

// Long runs first, so that files stay in few pieces on the LUNs, and the table short.
static const uint64_t run_blocks_least[] = {4096, 256, 4};
enum { SPARED_ONE_IN = 100 }; // of the volume stays free for those who write meanwhile
enum { LOOKS_AT_SPACE = 20 };
static const uint64_t look_again_ns = UINT64_C(250000000);

struct making {
    struct volume *volume;
    const struct geometry *geometry;
    const bool *must_stop;
    struct attributes file;
    uint64_t file_blocks;    // that it has
    uint64_t first, count;   // the LUN's blocks
    struct block_run own;    // the table's
    uint64_t missing;        // blocks
    struct lun_piece *taken; // `place` may be on the LUN itself; no offsets
    size_t taken_count, taken_max;
};

// --- taking blocks -----------------------------------------------------------------------------

// The next run of `wish`, which moves on behind it. -ENOSPC: there is no more.
static int take_next(struct making *making, struct allocator_wish *wish, struct block_run *run)
{
    const struct geometry *g = &making->volume->geometry;
    uint32_t ag;
    while (wish->from < wish->end && geometry_ag_of_block(g, wish->from, &ag)) {
        int result = *making->must_stop ? -ECANCELED
                                        : room_file_take(making->volume, making->file.inode,
                                                         making->file_blocks, wish, run);
        coroutine_pause(making->volume->scheduler);
        if (result == 0) {
            making->file_blocks += run->block_count;
            wish->from = run->start_block + run->block_count;
        }
        if (result != -ENOSPC)
            return result;
        wish->from = geometry_ag_first_block(g, ag + 1);
    }
    return -ENOSPC;
}

// On a LUN that is a device, and stays one.
static int take_own(struct making *making)
{
    const struct geometry *g = making->geometry;
    int result = -ENOSPC;
    for (uint32_t lun = 0; lun <= geometry_used_lun_count(g) && result == -ENOSPC; lun++) {
        uint64_t end = g->further_luns[lun].start_block;
        struct allocator_wish wish = {
            .from = lun == 0 ? g->ag_base_block : g->further_luns[lun - 1].start_block,
            .end = end < FORMAT_LUN_TABLE_MASK ? end : FORMAT_LUN_TABLE_MASK,
            .min = making->own.block_count,
            .max = making->own.block_count,
        };
        if (lun != g->moving_lun && making->volume->lun_tables.of[lun] == NULL)
            result = take_next(making, &wish, &making->own);
    }
    return result;
}

// As pieces that stand on the LUN that leaves with all of their blocks, or with none.
static int note_taken(struct making *making, struct block_run run)
{
    while (run.block_count > 0) {
        struct lun_piece piece = {.aside = run.start_block, .count = run.block_count};
        piece.place = lun_tables_resolve(&making->volume->lun_tables, piece.aside, &piece.count);
        lun_range_has(making->first, making->count, piece.place, &piece.count);
        if (piece.place == 0)
            return -ERROR_CORRUPT_FREE_SPACE;
        if (making->taken_count == making->taken_max)
            return -ENOSPC;
        making->taken[making->taken_count++] = piece;
        making->missing -= piece.count;
        run.start_block += piece.count;
        run.block_count -= piece.count;
    }
    return 0;
}

static int take_between(struct making *making, uint64_t from, uint64_t end, uint64_t least)
{
    struct allocator_wish wish = {.from = from, .end = end};
    int result = 0;
    while (making->missing > 0 && result == 0) {
        struct block_run run;
        wish.max = making->missing;
        wish.min = least < wish.max ? least : wish.max;
        result = take_next(making, &wish, &run);
        if (result == -ENOSPC)
            return 0;
        if (result == 0)
            result = note_taken(making, run);
    }
    return result;
}

// What is free on the LUN itself comes first: that need not be copied.
static int take_all(struct making *making)
{
    const struct geometry *g = making->geometry;
    int result = take_own(making);
    for (size_t i = 0; i < sizeof(run_blocks_least) / sizeof(run_blocks_least[0]); i++) {
        if (result == 0)
            result = take_between(making, making->first, making->first + making->count,
                                  run_blocks_least[i]);
        if (result == 0)
            result = take_between(making, g->ag_base_block, g->block_count, run_blocks_least[i]);
    }
    return result == 0 && making->missing > 0 ? -ENOSPC : result;
}

// --- the table ---------------------------------------------------------------------------------

static int write_table(struct making *making, uint64_t *lun_id)
{
    struct volume *volume = making->volume;
    const struct lun_table_store store = {
        .device = volume->device, .scheduler = volume->scheduler, .geometry = making->geometry};
    CLEANUP_FREE struct lun_table *table =
        lun_table_lay_out(making->first, making->count, making->taken, making->taken_count);
    *lun_id = (environment_random_u64(volume->environment) & ~FORMAT_LUN_TABLE_MASK) |
              making->own.start_block;
    table->lun_id = *lun_id;
    table->own_block = making->own.start_block;
    table->own_count = making->own.block_count;
    table->room_inode = making->file.inode;
    table->room_generation = making->file.generation;
    if (!lun_table_finish(table))
        return -ERROR_CORRUPT_FREE_SPACE;
    int result = freeze_enter(volume->freeze);
    if (result != 0)
        return result;
    result = lun_table_write(&store, table);
    freeze_leave(volume->freeze);
    return result;
}

// A piece for each MiB, as far as a table goes, and an eighth of a group.
static uint64_t part_count(const struct making *making)
{
    uint64_t parts = 8 + making->count / 256 / LUN_TABLE_PART_PIECES;
    uint64_t most = ((uint64_t)1 << making->geometry->ag_block_shift) / 8 / LUN_TABLE_COPIES;
    most = most < LUN_TABLE_PARTS_MAX ? most : LUN_TABLE_PARTS_MAX;
    return parts < most ? parts : most;
}

// --- all in all --------------------------------------------------------------------------------

// What other nodes have just freed shows here some seconds later.
static int check_space(const struct making *making, struct text *why)
{
    struct allocator_summary summary;
    allocator_summary_get(making->volume, &summary);
    uint64_t needed = making->count + making->own.block_count + summary.block_count / SPARED_ONE_IN;
    for (unsigned i = 0;
         i < LOOKS_AT_SPACE && summary.available_block_count < needed && !*making->must_stop; i++) {
        environment_sleep(making->volume->environment, look_again_ns);
        allocator_summary_get(making->volume, &summary);
    }
    if (summary.available_block_count >= needed)
        return 0;
    text_add(why, "the other LUNs do not have enough free space for its data: free ");
    text_add_size(why, (needed - summary.available_block_count) * BLOCK_BYTES);
    text_add(why, ", add a LUN, or specify a replacement LUN");
    return -ENOSPC;
}

// It would wait for the thaw, and nobody could cancel it.
static int check_thawed(const struct volume *volume, struct text *why)
{
    struct freeze_status frozen;
    freeze_status_get(volume->freeze, &frozen);
    if (frozen.state != FREEZE_NONE)
        text_add(why, "the volume is frozen: run lunfs thaw first");
    return frozen.state != FREEZE_NONE ? -EBUSY : 0;
}

static int fill(struct making *making, uint64_t *lun_id, struct text *why)
{
    making->taken_max = part_count(making) * LUN_TABLE_PART_PIECES / 2; // a hole may cut another
    making->taken = memory_new(making->taken_max * sizeof(*making->taken));
    int result = take_all(making);
    if (result == -ENOSPC)
        text_add(why, "the free space is too fragmented or is no longer available: free more "
                      "space, add a LUN, or specify a replacement LUN");
    if (result == 0)
        result = write_table(making, lun_id);
    if (result == 0 && !SABOTAGE(lun_room_uncommitted))
        result = journal_sync(making->volume->journal);
    free(making->taken);
    return result;
}

int lun_room_make(struct lun_room *room, struct volume *volume, const struct geometry *geometry,
                  const bool *must_stop, struct text *why)
{
    const struct credentials root = {.uid = 0};
    struct making making = {.volume = volume, .geometry = geometry, .must_stop = must_stop};
    making.first = geometry_lun_range(geometry, geometry->moving_lun - 1u, &making.count);
    making.missing = making.count;
    making.own.block_count = part_count(&making) * LUN_TABLE_COPIES;
    int result = check_thawed(volume, why);
    if (result == 0)
        result = check_space(&making, why);
    if (result == 0)
        result = operation_create_unnamed(volume, geometry->root_inode, ROOM_FILE_MODE, &root,
                                          O_RDWR, &making.file, &room->file);
    if (result != 0)
        return result;
    result = fill(&making, &room->lun_id, why);
    if (result != 0)
        lun_room_close(room, volume);
    return result;
}

void lun_room_close(struct lun_room *room, struct volume *volume)
{
    operation_release(volume, room->file);
}
