// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/space/space_history.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/admin/volume_features.h"
#include "fs/format/format_find.h"
#include "fs/operations/operation.h"
#include "tests/sim/node/ring2_fsck.h"
#include "tests/sim/space/space_world.h"

enum {
    QUEUES = 3,
    CELL_BLOCKS = 2, // each is one queue's, so that the model knows the order of its writes
    GROUPS_OF_A_SLOT = 4,
    JOURNAL_BYTES = 8 << 20,
    SCRUB_BLOCKS_A_SECOND = 2000,
    WRITES_OF_A_CUT = 1000,
};

void space_fail(struct space_world *w, const char *format, ...)
{
    va_list arguments;
    if (!space_goes_on(w))
        return;
    va_start(arguments, format);
    vsnprintf(w->failure, SPACE_FAILURE_BYTES, format, arguments);
    va_end(arguments);
}

void space_trace(struct space_world *w, const char *format, ...)
{
    va_list arguments;
    if (w->trace == NULL)
        return;
    fprintf(w->trace, "%12llu ", (unsigned long long)w->world.now_ns);
    va_start(arguments, format);
    vfprintf(w->trace, format, arguments);
    va_end(arguments);
    fputc('\n', w->trace);
}

// --- a burst of requests -------------------------------------------------------------------------

struct burst {
    struct space_world *w;
    unsigned left;
    unsigned discards, zeroings; // in 100
    unsigned next_queue, working;
    struct wait_queue ended;
};

static void run_queue(void *argument)
{
    struct burst *burst = argument;
    struct space_world *w = burst->w;
    unsigned queue = burst->next_queue++;
    while (burst->left > 0 && space_goes_on(w)) {
        uint64_t cell = space_draw(w, w->block_count / CELL_BLOCKS / QUEUES) * QUEUES + queue;
        unsigned count = 1 + (space_draw(w, 4) == 0), luck = (unsigned)space_draw(w, 100);
        burst->left--;
        if (luck < burst->discards + burst->zeroings)
            space_discard(w, cell * CELL_BLOCKS, count, luck >= burst->discards);
        else
            space_write(w, cell * CELL_BLOCKS, count);
    }
    burst->working--;
    wait_queue_wake_all(w->world.scheduler, &burst->ended);
}

static void run_burst(struct space_world *w, unsigned count, unsigned discards, unsigned zeroings)
{
    struct burst burst = {w, count, discards, zeroings, .working = QUEUES};
    wait_queue_init(&burst.ended);
    for (unsigned i = 0; i < QUEUES; i++)
        coroutine_start(w->world.scheduler, "guest", run_queue, &burst);
    while (burst.working > 0)
        wait_queue_wait(w->world.scheduler, &burst.ended);
}

static void draw_burst(struct space_world *w, unsigned count_max)
{
    static const unsigned mixes[][2] = {{0, 0}, {0, 0}, {0, 20}, {5, 5}, {100, 0}};
    const unsigned *mix = mixes[space_draw(w, sizeof(mixes) / sizeof(mixes[0]))];
    run_burst(w, 1 + (unsigned)space_draw(w, count_max), mix[0], mix[1]);
}

// As `ls -l` does: the first node must put its writes into the map and give up the lock.
static void look_from_afar(struct space_world *w)
{
    struct attributes attributes;
    struct volume *volume = w->nodes[w->node_count - 1].volume;
    CHECK(operation_get_attributes(volume, w->disk.inode, &attributes) == 0);
}

static void draw_step(struct space_world *w)
{
    uint64_t luck = space_draw(w, 10);
    if (luck < 2)
        space_snapshot(w);
    else if (luck < 4)
        space_delete_snapshot(w);
    else if (luck == 4)
        space_sync(w);
    else if (luck == 5)
        look_from_afar(w);
    else
        draw_burst(w, 500);
}

// --- phases --------------------------------------------------------------------------------------

// Single blocks all over the disk get counts of their own, in groups that the disk has filled.
static void age_references(struct space_world *w)
{
    if (space_draw(w, 4) != 0)
        space_plug_groups(w);
    for (unsigned i = 0; i < 2 && space_goes_on(w); i++) {
        space_snapshot(w);
        run_burst(w, (unsigned)w->block_count / 3, 100, 0);
    }
    if (space_draw(w, 2) == 0)
        space_pay_debts(w);
    if (space_draw(w, 2) == 0)
        space_delete_snapshot(w);
}

static void on_write(void *context, const struct sim_disk_write *write)
{
    struct space_world *w = context;
    (void)write;
    if (w->open != NULL && space_goes_on(w) && space_draw(w, WRITES_OF_A_CUT) == 0)
        space_cut(w);
}

static void begin(void *argument)
{
    struct space_world *w = argument;
    bool is_about_references = space_draw(w, 3) == 0;
    if (space_draw(w, 2) == 0)
        space_race_with_old_node(w);
    if (!is_about_references && space_draw(w, 2) == 0)
        CHECK(volume_enable_shared_maps(space_any_volume(w)) == 0);
    space_make_disk(w, is_about_references || space_draw(w, 3) != 0,
                    is_about_references || space_draw(w, 2) == 0);
    w->is_exported = space_draw(w, 3) != 0;
    space_open_disk(w, false);
    sim_disk_set_hook(w->lun, on_write, w);
    if (is_about_references)
        age_references(w);
    ring2_scrub(&w->nodes[w->node_count - 1], SCRUB_BLOCKS_A_SECOND);
}

// It ends with writes that are not in the map yet.
static void work_with_space(void *argument)
{
    struct space_world *w = argument;
    for (uint64_t steps = space_draw(w, 5); steps > 0 && space_goes_on(w); steps--)
        draw_step(w);
    if (space_draw(w, 3) == 0)
        space_snapshot(w);
    else if (space_draw(w, 2) == 0)
        for (unsigned i = 0; i < SPACE_SNAPSHOTS_MAX; i++)
            space_delete_snapshot(w);
    run_burst(w, 1 + (unsigned)space_draw(w, 600), 0, 0);
}

static void fill(void *argument)
{
    struct space_world *w = argument;
    space_fill(w, (enum allocator_purpose)space_draw(w, ALLOCATOR_FOR_FREEING + 1));
}

static void resume(void *argument)
{
    space_open_disk(argument, true);
}

static void close_disk(void *argument)
{
    space_close_disk(argument);
}

static void work_when_full(void *argument)
{
    struct space_world *w = argument;
    if (space_draw(w, 2) == 0)
        look_from_afar(w);
    for (uint64_t steps = 1 + space_draw(w, 5); steps > 0 && space_goes_on(w); steps--) {
        draw_step(w);
        if (space_draw(w, 2) == 0) // what the step has freed goes too
            space_fill(w, w->filled);
    }
    space_sync(w);
    space_unfill(w);
}

static void verify(void *argument)
{
    space_verify(argument);
}

static void check_logs(struct space_world *w)
{
    for (unsigned i = 0; i < w->node_count; i++) {
        if (w->nodes[i].log.error_count > 0)
            space_fail(w, "node %u has logged: %s", i, w->nodes[i].log.first_error);
    }
}

// The volume fills while the worker is away, so the next one has only what the disk owns.
static void lose_worker(struct space_world *w)
{
    space_trace(w, "the worker dies");
    check_logs(w);
    w->nodes[0].spares_disk = true;
    ring2_crash(&w->nodes[0], close_disk, w);
    CHECK(ring2_mount(w->nodes, 1, &w->world, w->lun, w->trace != NULL) == 0);
    ring2_run(&w->world, fill, w);
    ring2_run(&w->world, resume, w);
    w->tally.worker_deaths++;
}

static void run_round(struct space_world *w)
{
    ring2_run(&w->world, work_with_space, w);
    if (w->node_count == 1 && w->is_exported && space_draw(w, 2) == 0)
        lose_worker(w);
    else
        ring2_run(&w->world, fill, w);
    if (space_goes_on(w))
        ring2_run(&w->world, work_when_full, w);
}

// --- the end -------------------------------------------------------------------------------------

static void unmount_and_check(struct space_world *w)
{
    char output[SPACE_FAILURE_BYTES - 16];
    if (ring2_unmount(w->nodes, w->node_count) != 0)
        space_fail(w, "the volume cannot be unmounted");
    world_run(&w->world); // frames under way find nobody
    check_logs(w);
    if (space_goes_on(w) && ring2_fsck_run(&w->world, w->lun, output, sizeof(output)) != 0)
        space_fail(w, "fsck: %s", output);
}

// The header of a group is lost: of one that borrows, one that lends, or any other.
static void repair(struct space_world *w, const struct geometry *g)
{
    static const uint8_t zeros[BLOCK_BYTES];
    char output[SPACE_FAILURE_BYTES - 16];
    uint32_t ag = (uint32_t)space_draw(w, g->ag_count);
    space_trace(w, "the header of group %u is lost", ag);
    sim_disk_poke(w->lun, geometry_ag_first_block(g, ag) * BLOCK_BYTES, zeros, sizeof(zeros));
    if (ring2_fsck_repair(&w->world, w->lun, output, sizeof(output)) > 1)
        space_fail(w, "repair: %s", output);
    if (!space_goes_on(w))
        return;
    CHECK(ring2_mount(w->nodes, w->node_count, &w->world, w->lun, w->trace != NULL) == 0);
    ring2_run(&w->world, verify, w);
    unmount_and_check(w);
    w->tally.repairs++;
}

// The disk is one to two groups long. With the longest groups, its extents are long enough to be
// zeroed in parts.
static void format(struct space_world *w)
{
    uint32_t slots = w->node_count + 1;
    uint64_t group_blocks = space_draw(w, 4) == 0 ? 16384 : 4096 << space_draw(w, 2);
    uint64_t bytes = slots * (JOURNAL_BYTES + GROUPS_OF_A_SLOT * group_blocks * BLOCK_BYTES) +
                     space_draw(w, group_blocks) * BLOCK_BYTES;
    const struct sim_disk_options options = {.size_bytes = bytes,
                                             .sector_bytes = 512,
                                             .has_volatile_cache = true,
                                             .latency_ns_min = 1000,
                                             .latency_ns_max = 50000};
    const struct ring2_geometry geometry = {
        .size_bytes = bytes, .slot_count = slots, .journal_bytes = JOURNAL_BYTES};
    w->block_count = group_blocks + 256 * (1 + space_draw(w, 8));
    w->lun = sim_disk_new(&w->world, &options);
    ring2_format(&w->world, w->lun, &geometry);
    space_trace(w, "%u nodes, groups of %llu blocks", w->node_count,
                (unsigned long long)group_blocks);
}

static void run(struct space_world *w)
{
    CHECK(ring2_mount(w->nodes, w->node_count, &w->world, w->lun, w->trace != NULL) == 0);
    struct geometry geometry = w->nodes[0].volume->geometry;
    ring2_run(&w->world, begin, w);
    for (uint64_t rounds = 1 + space_draw(w, 3); rounds > 0 && space_goes_on(w); rounds--)
        run_round(w);
    ring2_run(&w->world, verify, w);
    ring2_run(&w->world, close_disk, w);
    unmount_and_check(w);
    if (space_goes_on(w))
        repair(w, &geometry);
}

bool space_history_run(uint64_t seed, FILE *trace, struct space_tally *tally,
                       char failure[SPACE_FAILURE_BYTES])
{
    struct scheduler *scheduler = scheduler_new();
    struct space_world *w = memory_new(sizeof(*w));
    w->trace = trace;
    w->failure = failure;
    failure[0] = '\0';
    random_init(&w->random, seed);
    world_init(&w->world, seed, scheduler);
    w->node_count = space_draw(w, 2) == 0 ? 1 : 2 + (unsigned)space_draw(w, 2);
    format(w);
    run(w);
    *tally = w->tally;
    for (unsigned i = 0; i < w->snapshot_count; i++)
        free(w->snapshots[i].stamps);
    free(w->disk.stamps);
    free(w->may_be_hole);
    sim_disk_free(w->lun);
    world_deinit(&w->world);
    scheduler_free(scheduler);
    free(w);
    return failure[0] != '\0';
}
