// SPDX-License-Identifier: Apache-2.0
// With --removal the volume stands on three LUNs, and the second one, where most of the work is,
// leaves for room on the third (rule 45). Besides all other faults an attempt may be cancelled, and
// whoever leads it may die as soon as the room is named, or as soon as it has taken the LUN's
// place.
//
// As in ring3_move.c the simulated disk always shows the volume at its own addresses: at the
// exchange each piece changes places with its room there, and a path's view makes up for it.
#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/admin/volume_change.h"
#include "fs/format/format_change.h"
#include "fs/volume/volume.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"

enum { LEAVING_ID = 2, STAYING_ID, LEAVING = 1, TARGET = 3 }; // ids; numbers

void ring3_removal_plan(void *context, struct geometry *geometry)
{
    uint64_t first = geometry->ag_base_block + FORMAT_AG_BLOCKS_MIN + 7;
    (void)context;
    geometry->further_luns[0] = (struct geometry_lun){LEAVING_ID, first};
    geometry->further_luns[1] =
        (struct geometry_lun){STAYING_ID, first + (geometry->block_count - first) * 3 / 8};
    geometry->further_lun_count = 2;
    geometry->feature_incompat |= FEATURE_INCOMPAT_LUNS;
}

// --- the disk ----------------------------------------------------------------------------------

static void place(struct ring3 *ring3, const struct lun_table *table)
{
    CHECK(ring3->room == NULL || ring3->room->lun_id == table->lun_id);
    if (ring3->room != NULL)
        return;
    ring3->room = lun_table_copy(table);
    for (const struct lun_piece *piece = table->pieces; piece < table->pieces + table->piece_count;
         piece++) {
        if (piece->place != 0)
            sim_disk_exchange(ring3->disk, (table->first_block + piece->offset) * BLOCK_BYTES,
                              piece->place * BLOCK_BYTES, piece->count * BLOCK_BYTES);
    }
}

// 0: where the life thinks.
static uint64_t find_block(const struct ring3_life *life, uint64_t block)
{
    const struct lun_table *placed = life->ring3->room, *its = life->room;
    uint64_t end = life->ring3->lun_bytes / BLOCK_BYTES, count = 1;
    if (block < end)
        return placed != NULL ? lun_table_find(placed, block - placed->first_block, &count) : 0;
    if (its != NULL && placed != NULL && its->lun_id == placed->lun_id)
        return its->first_block + (block - end);
    return its != NULL ? lun_table_find(its, block - end, &count) : 0;
}

static size_t view(void *context, uint64_t *offset, size_t length)
{
    const struct ring3_life *life = context;
    size_t inside = *offset % BLOCK_BYTES;
    uint64_t block = life->uses_room ? 0 : find_block(life, *offset / BLOCK_BYTES);
    if (block != 0)
        *offset = block * BLOCK_BYTES + inside;
    return length < BLOCK_BYTES - inside ? length : BLOCK_BYTES - inside;
}

static uint64_t named_room(const struct ring3 *ring3)
{
    struct superblock_disk disk;
    struct geometry now;
    sim_disk_peek(ring3->disk, (uint64_t)FORMAT_SUPERBLOCK_BLOCK * BLOCK_BYTES, &disk,
                  sizeof(disk));
    return format_superblock_decode(&disk, UINT64_MAX, &now) == 0 ? geometry_indirect_target(&now)
                                                                  : 0;
}

// --- what goes wrong ---------------------------------------------------------------------------

static void cancel(void *argument)
{
    struct ring3_life *life = argument;
    if (life->is_killed || !ring3_life_begin(life))
        return;
    int result = volume_luns_cancel(life->volume);
    ring3_trace(life->ring3, "life %u cancels the removal: %s", life->number, error_text(result));
    ring3_life_end(life);
}

static void strike(struct world_event *event)
{
    struct ring3 *ring3 = (struct ring3 *)(void *)((char *)event - offsetof(struct ring3, strike));
    struct ring3_life *any = ring3->machines[ring3->options.seed / 4 % ring3->machine_count].life;
    if (ring3->mover == NULL || ring3->mover->is_killed || ring3->is_healing)
        return;
    if (ring3->options.seed % 4 != 0)
        ring3_life_kill(ring3->mover, false);
    else if (any != NULL)
        coroutine_start(ring3->scheduler, "cancel", cancel, any);
}

static void strike_in(struct ring3 *ring3, uint64_t in_ns)
{
    ring3->strike.fire = strike;
    if (!ring3->is_healing)
        ring3_arm_in(ring3, &ring3->strike, in_ns);
}

void ring3_removal_check(struct ring3 *ring3, const struct ring3_life *writer,
                         const struct sim_disk_write *write)
{
    if (!ring3->options.has_removal)
        return;
    if (write->offset >= ring3->lun_bytes && named_room(ring3) != writer->room->lun_id)
        ring3_fail(ring3, "life %u copies to a room that the superblock does not name",
                   writer->number);
    if (write->offset != (uint64_t)FORMAT_SUPERBLOCK_BLOCK * BLOCK_BYTES)
        return;
    uint64_t kind = ring3->options.seed % 4;
    if (named_room(ring3) != 0 ? kind < 2 : kind == 2)
        strike_in(ring3, kind == 0 ? ring3_between(ring3, 0, 2000 * RING3_MS) : 0);
}

// --- what a machine has --------------------------------------------------------------------------

static void add_indirect(struct lun_access *access, const struct geometry *geometry,
                         uint32_t number)
{
    uint64_t count;
    geometry_lun_range(geometry, 0, &count);
    ring3_life_set_size(ring3_life_of_access(access),
                        (geometry->block_count + (number == TARGET ? count : 0)) * BLOCK_BYTES);
}

static int add(struct lun_access *access, const struct geometry *geometry, uint32_t number,
               bool is_new, struct text *why)
{
    struct ring3_life *life = ring3_life_of_access(access);
    (void)is_new, (void)why;
    environment_sleep(&life->world_node.environment, ring3_between(life->ring3, 0, 150 * RING3_MS));
    add_indirect(access, geometry, number);
    return life->is_killed ? -EIO : 0;
}

static void exchange(struct lun_access *access, uint32_t number)
{
    struct ring3_life *life = ring3_life_of_access(access);
    CHECK(number == LEAVING);
    ring3_trace(life->ring3, "life %u reads from the room, in %zu pieces", life->number,
                life->room->piece_count);
    place(life->ring3, life->room);
    life->uses_room = true;
}

static void set_table(void *access, uint32_t number, const struct lun_table *table)
{
    struct ring3_life *life = ring3_life_of_access(access);
    free(life->room);
    life->room = lun_table_copy(table);
    if (number == LEAVING)
        exchange(access, number);
}

static void drop(struct lun_access *access, uint32_t number)
{
    struct ring3_life *life = ring3_life_of_access(access);
    (void)number;
    ring3_life_set_size(life, life->ring3->lun_bytes);
}

void ring3_removal_init(struct ring3_life *life)
{
    life->access = (struct lun_access){.add = add,
                                       .exchange = exchange,
                                       .drop = drop,
                                       .add_indirect = add_indirect,
                                       .set_table = set_table,
                                       .device = life->path};
    sim_disk_set_view(life->path, view, life);
}

// --- removing ------------------------------------------------------------------------------------

int ring3_removal_run(struct ring3_life *life)
{
    struct ring3 *ring3 = life->ring3;
    struct volume_laggard laggard;
    TEXT(why, 256);
    if (ring3->room != NULL)
        return 0;
    ring3_trace(ring3, "life %u removes a LUN", life->number);
    ring3->mover = life;
    int result = volume_luns_remove(life->volume, LEAVING_ID, 0, &laggard, &why);
    ring3->mover = NULL;
    ring3_trace(ring3, "life %u has removed a LUN: %s %s%s", life->number, error_text(result),
                why.bytes, laggard.node_name);
    return result;
}
