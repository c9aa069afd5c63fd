// SPDX-License-Identifier: Apache-2.0
// A guest on a disk with lost sectors (rule 132), against a model: a sector reads as it was last
// written or fails, and a write fails only if it would have to keep a lost sector of a block.
// SEEDS in the environment sets the number of runs.
#include <linux/falloc.h>
#include <stdio.h>

#include "base/block/block_device.h"
#include "base/memory.h"
#include "base/random.h"
#include "fs/files/receipts.h"
#include "fs/operations/resume.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume.h"
#include "fs/walks/extent_walk.h"
#include "tests/unit/fs/operation_world.h"

enum {
    SECTOR = 512,
    PER_BLOCK = BLOCK_BYTES / SECTOR,
    SECTORS = 64 * PER_BLOCK,
    DISK_BYTES = SECTORS * SECTOR,
    STEPS = 60,
    SEEDS_DEFAULT = 150,
};

struct model {
    uint8_t fill[SECTORS];
    bool is_lost[SECTORS];
};

struct run {
    struct operation_world *w;
    uint64_t seed;
    struct random random;
    struct open_file *disk, *snapshot; // the latter may be NULL
    struct model now, then;
    uint8_t *buffer;
};

#define EXPECT(run, condition) ((condition) ? (void)0 : report_failure(run, #condition))

static void report_failure(const struct run *run, const char *condition)
{
    fail_msg("seed %llu: %s", (unsigned long long)run->seed, condition);
}

static unsigned draw(struct run *run, unsigned below)
{
    return (unsigned)random_below(&run->random, below);
}

static bool is_any_lost(const struct model *model, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        if (model->is_lost[i])
            return true;
    }
    return false;
}

static void put(struct run *run, unsigned first, unsigned end, uint8_t fill)
{
    size_t bytes = (size_t)(end - first) * SECTOR;
    bool is_blocked = is_any_lost(&run->now, first / PER_BLOCK * PER_BLOCK, first) ||
                      is_any_lost(&run->now, end, (end + PER_BLOCK - 1) / PER_BLOCK * PER_BLOCK);
    memset(run->buffer, fill, bytes);
    ssize_t done =
        operation_write(run->w->volume, run->disk, (uint64_t)first * SECTOR, run->buffer, bytes);
    EXPECT(run, done == (ssize_t)bytes || is_blocked);
    EXPECT(run, done >= 0 || done == -ERROR_DATA_UNREADABLE);
    for (ssize_t i = 0; i < done / SECTOR; i++) {
        run->now.fill[first + i] = fill;
        run->now.is_lost[first + i] = false;
    }
}

static void punch_block(struct run *run, unsigned block)
{
    EXPECT(run,
           operation_allocate(run->w->volume, run->disk, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                              (uint64_t)block * BLOCK_BYTES, BLOCK_BYTES) == 0);
    memset(&run->now.fill[(size_t)block * PER_BLOCK], 0, PER_BLOCK);
    memset(&run->now.is_lost[(size_t)block * PER_BLOCK], 0, PER_BLOCK);
}

static void get(struct run *run, struct open_file *file, const struct model *model, unsigned first,
                unsigned end)
{
    size_t bytes = (size_t)(end - first) * SECTOR;
    ssize_t done =
        operation_read(run->w->volume, file, (uint64_t)first * SECTOR, run->buffer, bytes);
    EXPECT(run, done == (is_any_lost(model, first, end) ? -ERROR_DATA_UNREADABLE : (ssize_t)bytes));
    for (ssize_t i = 0; i < done; i += SECTOR / 2)
        EXPECT(run, run->buffer[i] == model->fill[first + i / SECTOR]);
}

static void lose(struct run *run, uint64_t inode, unsigned sector)
{
    struct extent_walk walk;
    struct extent extent;
    EXPECT(run, extent_walk_begin(&walk, run->w->volume, inode) == 0);
    EXPECT(run, extent_map_lookup(&walk.inode, sector / PER_BLOCK, &extent) == 0);
    extent_walk_release(&walk);
    if (extent.state != EXTENT_WRITTEN_RUN)
        return;
    uint64_t block = extent_from(&extent, sector / PER_BLOCK).volume_block;
    sim_disk_lose(run->w->disk, (block * PER_BLOCK + sector % PER_BLOCK) * SECTOR, SECTOR);
    run->now.is_lost[sector] = true;
}

static struct open_file *make_open(struct run *run, const char *name, uint64_t *inode)
{
    struct attributes made;
    EXPECT(run, make_file(run->w, name, &made) == 0);
    *inode = made.inode;
    return open_by_number(run->w, made.inode);
}

static void prepare(struct run *run)
{
    uint64_t disk, snapshot;
    run->disk = make_open(run, "disk", &disk);
    put(run, 0, SECTORS, 0xff);
    for (unsigned holes = draw(run, 2) * 12; holes > 0; holes--)
        punch_block(run, draw(run, SECTORS / PER_BLOCK));
    if (draw(run, 4) != 0) {
        run->snapshot = make_open(run, "snapshot", &snapshot);
        EXPECT(run, operation_clone(run->w->volume, disk, run->snapshot) == 0);
    }
    for (unsigned count = 1 + draw(run, 8); count > 0; count--)
        lose(run, disk, draw(run, SECTORS));
    run->then = run->now;
}

static void step(struct run *run, uint8_t fill)
{
    unsigned first = draw(run, SECTORS), count = 1 + draw(run, draw(run, 4) == 0 ? 200 : 12);
    if (draw(run, 4) == 0) { // the guest repairs one
        while (first < SECTORS - 1 && !run->now.is_lost[first])
            first++;
        count = 1;
    }
    if (draw(run, 2) == 0) {
        first -= first % PER_BLOCK;
        count = (count + PER_BLOCK - 1) / PER_BLOCK * PER_BLOCK;
    }
    unsigned end = first + count < SECTORS ? first + count : SECTORS;
    if (draw(run, 3) == 0)
        get(run, run->disk, &run->now, first, end);
    else
        put(run, first, end, fill);
    if (draw(run, 20) == 0)
        EXPECT(run, operation_sync_file(run->w->volume, run->disk, true) == 0);
}

static void check_and_remove(struct run *run, struct open_file *file, const struct model *model,
                             const char *name)
{
    for (unsigned sector = 0; sector < SECTORS; sector++)
        get(run, file, model, sector, sector + 1);
    EXPECT(run, operation_release(run->w->volume, file) == 0);
    EXPECT(run, operation_unlink(run->w->volume, run->w->root, name) == 0);
}

static void one_run(void *argument)
{
    struct run *run = argument;
    struct volume *volume = run->w->volume;
    prepare(run);
    // With write-intent records, copies are made without the lock.
    struct receipts *receipts = draw(run, 2) == 0 ? memory_new(sizeof(*receipts)) : NULL;
    if (receipts != NULL)
        EXPECT(run, operation_attach_receipts(volume, run->disk, receipts) == 0);
    for (unsigned i = 1; i <= STEPS; i++)
        step(run, (uint8_t)i);
    if (receipts != NULL)
        operation_detach_receipts(volume, run->disk);
    free(receipts);
    check_and_remove(run, run->disk, &run->now, "disk");
    if (run->snapshot != NULL)
        check_and_remove(run, run->snapshot, &run->then, "snapshot");
    unsigned listed = volume->lost_data != NULL ? volume->lost_data->count : 0;
    EXPECT(run, listed > 0 || !is_any_lost(&run->now, 0, SECTORS));
    EXPECT(run, run->w->node.log.error_count == listed);
    run->w->node.log.error_count = 0;
}

static void test_a_lost_sector_costs_only_itself(void **state)
{
    const char *wish = getenv("SEEDS");
    uint64_t seeds = wish != NULL ? strtoull(wish, NULL, 10) : SEEDS_DEFAULT;
    uint8_t *buffer = block_buffer_new(DISK_BYTES + BLOCK_BYTES);
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        operation_world_setup(state);
        struct run run = {.w = *state, .seed = seed, .buffer = buffer};
        random_init(&run.random, seed);
        run.w->volume->options.shares_small_maps = seed % 2 == 0;
        ring2_run(&run.w->world, one_run, &run);
        operation_world_teardown(state);
    }
    free(buffer);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_lost_sector_costs_only_itself)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
