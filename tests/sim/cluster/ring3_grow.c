// SPDX-License-Identifier: Apache-2.0
// The LUN becomes larger, in a quarter of the histories: each machine sees it at a time of its own,
// and somebody asks nodes to let the volume have it, while clients work and things go wrong. It may
// not grow before every node sees all of the LUN.
//
// When all is quiet it becomes larger once more. One node fills the volume, lets it grow, and goes
// on at once; the others look for what is in the new group while they may still be reading the
// superblock, which is slow on this LUN.
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/text.h"
#include "fs/admin/volume_change.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"

enum { STEP_BYTES = 1 << 20, TRIES = 60 };

uint64_t ring3_grow_rest(const struct ring3 *ring3)
{
    bool grows =
        ring3->options.seed % 4 == 2 && ring3_has_extras(ring3) && !ring3->options.has_removal;
    return grows ? (16u << 20) + 77 * BLOCK_BYTES + RING3_LAST_BYTES : 0;
}

void ring3_grow_slow(const struct ring3 *ring3, struct sim_disk_options *options)
{
    if (ring3_grow_rest(ring3) == 0)
        return;
    options->slow_one_in = 2;
    options->slow_ns_max = 300 * RING3_MS;
    options->slow_first = (uint64_t)FORMAT_SUPERBLOCK_BLOCK * BLOCK_BYTES;
    options->slow_last = options->slow_first + BLOCK_BYTES - 1;
}

// --- what a machine sees -------------------------------------------------------------------------

void ring3_grow_show(struct ring3_life *life, bool is_new)
{
    struct block_device *paths[] = {life->path, life->beat_path};
    for (int i = 0; i < 2; i++) {
        if (is_new)
            paths[i]->size_bytes = life->machine->lun_bytes;
        sim_disk_show(paths[i], life->machine->lun_bytes);
    }
}

static void show(struct ring3_machine *machine, uint64_t lun_bytes)
{
    struct ring3 *ring3 = machine->ring3;
    struct ring3_life *life;
    if (ring3_has_luns(ring3)) {
        ring3_luns_show(machine, lun_bytes == ring3->lun_bytes);
        return;
    }
    machine->lun_bytes = lun_bytes;
    ring3_trace(ring3, "n%u sees %llu MiB of the LUN", machine->node_id,
                (unsigned long long)lun_bytes >> 20);
    LIST_FOREACH (life, &ring3->lives, link) {
        if (life->machine == machine && life->path != NULL)
            ring3_grow_show(life, false);
    }
}

// --- growing -------------------------------------------------------------------------------------

static bool sees_all(const struct ring3_life *grower, const struct ring3_life *life)
{
    if (ring3_has_luns(grower->ring3))
        return ring3_luns_agree(grower, life);
    return life->machine->lun_bytes >= grower->volume->geometry.block_count * BLOCK_BYTES;
}

// Whoever has mounted meanwhile finds out by himself, and whoever has been recovered, though he may
// not know, has no say.
static void check_sight(const struct ring3_life *grower, unsigned mounts_before)
{
    struct ring3 *ring3 = grower->ring3;
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        const struct ring3_machine *machine = &ring3->machines[i];
        if (machine->life != NULL && machine->life->is_mounted &&
            machine->life->mount_number <= mounts_before &&
            ring3_life_knows(grower, machine->life) && !sees_all(grower, machine->life))
            ring3_fail(ring3, "the volume has grown, and n%u does not see all of it",
                       machine->node_id);
    }
}

static int grow_on(struct ring3_life *life, bool is_last)
{
    struct volume_laggard laggard = {.node_name = ""};
    TEXT(why, 128);
    unsigned mounts_before = life->ring3->mount_count;
    int result = ring3_has_luns(life->ring3) ? ring3_luns_add(life, is_last)
                                             : volume_change_size(life->volume, &laggard, &why);
    ring3_trace(life->ring3, "life %u lets the volume grow: %s %s", life->number,
                error_text(result), laggard.node_name);
    if (result == 0)
        check_sight(life, mounts_before);
    return result;
}

static void try_somewhere(struct ring3 *ring3, struct random *random)
{
    struct ring3_life *life = ring3->machines[random_below(random, ring3->machine_count)].life;
    if (life == NULL || life->is_killed || !ring3_life_begin(life))
        return;
    grow_on(life, false);
    ring3_life_end(life);
}

static void work(void *argument)
{
    struct ring3 *ring3 = argument;
    struct random random;
    random_init(&random, ring3->options.seed);
    unsigned first = (unsigned)random_below(&random, ring3->machine_count);
    for (unsigned i = 0; i < ring3->machine_count && !ring3->result.is_failed; i++) {
        environment_sleep(&ring3->client_node.environment,
                          random_below(&random, ring3->work_ns / (ring3->machine_count + 1)));
        if (i > 0)
            try_somewhere(ring3, &random);
        show(&ring3->machines[(first + i) % ring3->machine_count],
             ring3->lun_bytes - RING3_LAST_BYTES);
    }
    try_somewhere(ring3, &random);
    ring3->clients_at_work--;
}

void ring3_grow_start(struct ring3 *ring3)
{
    if (ring3_grow_rest(ring3) == 0)
        return;
    ring3->clients_at_work++;
    coroutine_start(ring3->scheduler, "LUN grows", work, ring3);
}

// --- the new groups ------------------------------------------------------------------------------

struct reach {
    uint64_t end; // of the furthest extent
    uint64_t length;
};

static void add_extent(void *context, const struct extent_report *extent)
{
    struct reach *reach = context;
    uint64_t end = extent->volume_offset + extent->length;
    reach->end = end > reach->end ? end : reach->end;
    reach->length += extent->length;
}

// Allocates until nothing is left.
static uint64_t fill(struct volume *volume, struct open_file *file)
{
    uint64_t offset = 0, step = STEP_BYTES;
    while (step >= BLOCK_BYTES) {
        int result = operation_allocate(volume, file, FALLOC_FL_KEEP_SIZE, offset, step);
        if (result != 0 && result != -ENOSPC)
            return 0;
        offset += result == 0 ? step : 0;
        step = result == 0 ? step : step / 4;
    }
    return offset;
}

// Refused as long as others see less; beats come once a second.
static int grow_again(struct ring3 *ring3, struct ring3_life *life)
{
    show(&ring3->machines[0], ring3->lun_bytes);
    int result = grow_on(life, true);
    if (result != -EAGAIN && ring3->machine_count > 1)
        return result == 0 ? -EPROTO : result;
    for (unsigned i = 1; i < ring3->machine_count; i++)
        show(&ring3->machines[i], ring3->lun_bytes);
    for (int i = 0; result == -EAGAIN && i < TRIES; i++) {
        environment_sleep(&ring3->client_node.environment, 100 * RING3_MS);
        result = grow_on(life, true);
    }
    return result;
}

void ring3_grow_use(struct ring3 *ring3, struct ring3_life *life)
{
    struct volume *volume = life->volume;
    struct credentials who = {.uid = 0, .gid = 0};
    struct attributes made;
    struct open_file *file;
    int result = operation_create(volume, volume->geometry.root_inode, "grown", 0600 | S_IFREG, 0,
                                  &who, O_RDWR, &made, &file);
    CHECK(result == 0);
    ring3->grown_inode = made.inode;
    uint64_t offset = fill(volume, file);
    ring3->grown_from = volume->geometry.block_count * BLOCK_BYTES;
    result = grow_again(ring3, life);
    // The old groups may have got blocks back meanwhile.
    for (struct reach reach = {0, 0}; result == 0 && reach.end <= ring3->grown_from;
         offset += STEP_BYTES) {
        result = operation_allocate(volume, file, FALLOC_FL_KEEP_SIZE, offset, STEP_BYTES);
        if (result == 0)
            result = operation_list_extents(volume, made.inode, add_extent, &reach);
    }
    if (result != 0)
        ring3_fail(ring3, "all is well, and the volume does not grow as it should: %s",
                   error_text(result));
    operation_release(volume, file);
}

void ring3_grow_look(struct ring3 *ring3, struct ring3_life *life)
{
    struct reach reach = {0, 0};
    int result = operation_list_extents(life->volume, ring3->grown_inode, add_extent, &reach);
    if (result != 0 || reach.end <= ring3->grown_from)
        ring3_fail(ring3, "life %u does not see what stands in the new groups: %s", life->number,
                   error_text(result));
}
