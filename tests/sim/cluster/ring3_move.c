// SPDX-License-Identifier: Apache-2.0
// In an eighth of the histories the volume stands on two LUNs from the beginning, nearly all of it
// on the second, and that one leaves again and again while clients work and things go wrong:
// another one, as large, takes its place, and is left by the next move.
//
// On the simulated disk both are ranges of it. The one of which the superblock says that it belongs
// to the volume stands where the volume's blocks are, so that whoever looks at the disk finds the
// volume; a machine reads and writes the one that its node takes for it (sim_disk_use_twin).
#include "base/check.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/admin/volume_change.h"
#include "fs/admin/volume_luns.h"
#include "fs/format/format_change.h"
#include "fs/volume/volume.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"
#include "tests/sim/node/ring2_node.h"

enum { FIRST_ID = 2, TRIES = 40 }; // an id modulo 2: which of the two LUNs

bool ring3_has_moves(const struct ring3 *ring3)
{
    return ring3->options.has_removal || (ring3->options.seed % 8 == 5 && ring3_has_extras(ring3));
}

// --- the disk ----------------------------------------------------------------------------------

// What is copied lands late now and then, so that others write what it is a copy of.
void ring3_moves_slow(const struct ring3 *ring3, struct sim_disk_options *options)
{
    if (!ring3_has_moves(ring3))
        return;
    options->slow_one_in = 8;
    options->slow_ns_max = 200 * RING3_MS;
    options->slow_first = options->size_bytes / 2;
    options->slow_last = options->size_bytes - 1;
}

static void plan(void *context, struct geometry *geometry)
{
    struct geometry *planned = context;
    geometry->further_luns[0] =
        (struct geometry_lun){FIRST_ID, geometry->ag_base_block + FORMAT_AG_BLOCKS_MIN + 77};
    geometry->further_lun_count = 1;
    geometry->feature_incompat |= FEATURE_INCOMPAT_LUNS;
    *planned = *geometry;
}

uint64_t ring3_moves_room(const struct ring3 *ring3, uint64_t volume_bytes)
{
    return ring3_has_moves(ring3) ? volume_bytes : 0;
}

void ring3_moves_format(struct ring3 *ring3, struct ring2_geometry *request)
{
    struct geometry planned;
    request->plan = ring3->options.has_removal ? ring3_removal_plan : plan;
    request->context = &planned;
    ring2_format(ring3->world, ring3->disk, request);
    if (ring3->options.has_removal)
        return;
    uint64_t start = planned.further_luns[0].start_block;
    sim_disk_set_twins(ring3->disk, start * BLOCK_BYTES, planned.block_count * BLOCK_BYTES,
                       (planned.block_count - start) * BLOCK_BYTES);
}

// The superblock has said since this epoch that the volume stands on LUN `which`.
static void place(struct ring3 *ring3, uint32_t epoch, unsigned which)
{
    if (epoch <= ring3->lun_epoch)
        return;
    ring3->lun_epoch = epoch;
    sim_disk_place_twin(ring3->disk, which);
}

// --- what a machine has --------------------------------------------------------------------------

static void strike_others(struct world_event *event)
{
    struct ring3 *ring3 = (struct ring3 *)(void *)((char *)event - offsetof(struct ring3, strike));
    for (unsigned i = 0; i < ring3->machine_count && !ring3->is_healing; i++) {
        struct ring3_life *life = ring3->machines[i].life;
        if (life != NULL && life->is_mounted && !life->is_killed && !ring3_life_is_paused(life))
            ring3_life_kill(life, false);
    }
}

// In a quarter of these histories who is about to mount is so slow to open its LUN that it has left
// by then; and the workers of all others die, so that he is the one to replay their journals.
static void dawdle(struct ring3_life *life, uint32_t epoch)
{
    struct ring3 *ring3 = life->ring3;
    while (ring3->clients_at_work > 0 && !ring3->is_healing && !life->is_killed) {
        environment_sleep(&life->world_node.environment, 500 * RING3_MS);
        if (ring3->lun_epoch != epoch && ring3->mover == NULL && !ring3->is_healing) {
            ring3->strike.fire = strike_others;
            ring3_arm_in(ring3, &ring3->strike, 0);
            return;
        }
    }
}

static int add(struct lun_access *access, const struct geometry *geometry, uint32_t number,
               bool is_new, struct text *why)
{
    struct ring3_life *life = ring3_life_of_access(access);
    struct ring3 *ring3 = life->ring3;
    unsigned which = (unsigned)(geometry->further_luns[number - 1].id % 2);
    (void)is_new, (void)why;
    environment_sleep(&life->world_node.environment, ring3_between(ring3, 0, 300 * RING3_MS));
    if (life->cluster == NULL && ring3->options.seed / 8 % 4 == 1)
        dawdle(life, geometry->lun_epoch);
    if (life->is_killed)
        return -EIO;
    ring3_trace(ring3, "life %u opens LUN %u as its number %u", life->number, which, number);
    if (number == 1) {
        place(ring3, geometry->lun_epoch, which);
        sim_disk_use_twin(life->path, which);
    }
    uint64_t twin = (geometry->block_count - geometry->further_luns[0].start_block) * BLOCK_BYTES;
    ring3_life_set_size(life, geometry->block_count * BLOCK_BYTES + (number == 1 ? 0 : twin));
    return 0;
}

static void restore_paths(struct world_event *event)
{
    struct ring3 *ring3 = (struct ring3 *)(void *)((char *)event - offsetof(struct ring3, strike));
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        struct ring3_life *life = ring3->machines[i].life;
        if (life != NULL && life->is_mounted && !life->is_killed)
            ring3_machine_apply_path(life);
    }
}

static void hide_superblock(struct ring3_life *life)
{
    struct ring3 *ring3 = life->ring3;
    const struct sim_disk_fault fault = {.operations = 1u << BLOCK_READ,
                                         .first = FORMAT_SUPERBLOCK_BLOCK * BLOCK_BYTES,
                                         .last = FORMAT_SUPERBLOCK_BLOCK * BLOCK_BYTES,
                                         .one_in = 1,
                                         .error = -EIO};
    sim_disk_set_fault(life->path, &fault);
    life->had_errors = true;
    ring3->strike.fire = restore_paths;
    ring3_arm_in(ring3, &ring3->strike, 3 * life->lease.lease_ns);
}

// In a quarter of these histories whoever leads a move dies as soon as somebody knows of the
// exchange. A node that does not know yet stands still, or cannot read the superblock, until the
// others may have recovered him.
static void strike(struct world_event *event)
{
    struct ring3 *ring3 = (struct ring3 *)(void *)((char *)event - offsetof(struct ring3, strike));
    struct ring3_life *leader = ring3->mover, *life;
    if (leader == NULL || leader->is_killed || ring3->is_healing)
        return;
    LIST_FOREACH (life, &ring3->lives, link) {
        if (life != leader && life->is_mounted && life->volume->lun_epoch != ring3->lun_epoch &&
            !ring3_life_is_paused(life))
            break;
    }
    if (life == NULL)
        return;
    ring3_trace(ring3, "life %u dies before life %u knows", leader->number, life->number);
    if (ring3->options.seed / 128 % 2 == 0)
        ring3_life_pause(life, ring3->world->now_ns + life->lease.lease_ns - 200 * RING3_MS);
    else
        hide_superblock(life);
    ring3_life_kill(leader, false);
}

static void exchange(struct lun_access *access, uint32_t number)
{
    struct ring3_life *life = ring3_life_of_access(access);
    struct ring3 *ring3 = life->ring3;
    if (life->volume->lun_epoch + 1 > ring3->lun_epoch && ring3->options.seed / 8 % 4 == 0) {
        ring3->strike.fire = strike;
        ring3_arm_in(ring3, &ring3->strike, 0);
    }
    unsigned which = (unsigned)(life->volume->lun_ids[1] % 2);
    CHECK(number == 1 && life->volume->lun_count == 2);
    ring3_trace(life->ring3, "life %u reads from LUN %u", life->number, which);
    place(life->ring3, life->volume->lun_epoch + 1, which);
    sim_disk_use_twin(life->path, which);
}

static void drop(struct lun_access *access, uint32_t number)
{
    struct ring3_life *life = ring3_life_of_access(access);
    ring3_trace(life->ring3, "life %u gives its LUN %u back", life->number, number);
    ring3_life_set_size(life, life->volume->geometry.block_count * BLOCK_BYTES);
}

void ring3_moves_init(struct ring3_life *life)
{
    if (life->ring3->options.has_removal)
        ring3_removal_init(life);
    else if (ring3_has_moves(life->ring3))
        life->access = (struct lun_access){.add = add, .exchange = exchange, .drop = drop};
}

// --- moving --------------------------------------------------------------------------------------

static int move(struct ring3_life *life)
{
    struct ring3 *ring3 = life->ring3;
    struct volume *volume = life->volume;
    struct volume_laggard laggard;
    TEXT(why, 256);
    if (ring3->options.has_removal)
        return ring3_removal_run(life);
    uint64_t old = volume->lun_ids[0], onto = ++ring3->lun_labels * 2 + FIRST_ID + (old % 2 == 0);
    ring3_trace(ring3, "life %u takes LUN %u out of the volume", life->number, (unsigned)old % 2);
    ring3->mover = life;
    int result = volume_luns_remove(volume, old, onto, &laggard, &why);
    ring3->mover = NULL;
    ring3_trace(ring3, "life %u has taken LUN %u out of the volume: %s %s", life->number,
                (unsigned)old % 2, error_text(result), laggard.node_name);
    return result;
}

static void work(void *argument)
{
    struct ring3 *ring3 = argument;
    struct random random;
    random_init(&random, ring3->options.seed);
    for (unsigned i = 0; i < 4 && !ring3->result.is_failed; i++) {
        environment_sleep(&ring3->client_node.environment,
                          random_below(&random, ring3->work_ns / 4));
        struct ring3_life *life = ring3->machines[random_below(&random, ring3->machine_count)].life;
        if (life == NULL || life->is_killed || !ring3_life_begin(life))
            continue;
        move(life);
        ring3_life_end(life);
    }
    ring3->clients_at_work--;
}

void ring3_moves_work(struct ring3 *ring3)
{
    if (!ring3_has_moves(ring3))
        return;
    ring3->clients_at_work++;
    coroutine_start(ring3->scheduler, "LUNs leave", work, ring3);
}

void ring3_moves_once_more(struct ring3 *ring3, struct ring3_life *life)
{
    int result = move(life);
    for (int i = 0; result == -EAGAIN && i < TRIES; i++) {
        environment_sleep(&ring3->client_node.environment, 100 * RING3_MS);
        result = move(life);
    }
    if (result != 0)
        ring3_fail(ring3, "all is well, and a LUN does not leave: %s", error_text(result));
}
