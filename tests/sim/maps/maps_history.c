// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/maps/maps_history.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/operations/operation.h"
#include "tests/sim/maps/maps_world.h"
#include "tests/sim/node/ring2_fsck.h"

enum {
    CLIENTS = 2,
    VOLUME_BYTES = 400 << 20,
    JOURNAL_BYTES = 8 << 20,
    DEEP_EXTENTS = 13000, // more than two levels hold
    WRITES_OF_A_CUT = 250,
    CUTS_MAX = 6,
    SCRUB_BLOCKS_A_SECOND = 2000,
};

static bool goes_on(const struct maps_world *w)
{
    return w->failure[0] == '\0';
}

void maps_fail(struct maps_world *w, const char *format, ...)
{
    va_list arguments;
    if (!goes_on(w))
        return;
    va_start(arguments, format);
    vsnprintf(w->failure, MAPS_FAILURE_BYTES, format, arguments);
    va_end(arguments);
}

// --- checks --------------------------------------------------------------------------------------

struct reading {
    struct sim_disk *lun;
    uint32_t *stamps;
    uint64_t block_count;
};

static void read_stamps(void *context, const struct extent_report *extent)
{
    struct reading *reading = context;
    for (uint64_t at = 0; at < extent->length && !extent->is_unwritten; at += BLOCK_BYTES) {
        uint64_t block = (extent->file_offset + at) / BLOCK_BYTES;
        CHECK(block < reading->block_count);
        sim_disk_peek(reading->lun, extent->volume_offset + at, &reading->stamps[block],
                      sizeof(*reading->stamps));
    }
}

void maps_verify(struct maps_world *w, struct ring2_node *node, const struct maps_file *file)
{
    const char *when = node->disk == w->lun ? "" : "after a power cut, ";
    struct reading reading = {node->disk, memory_new(w->block_count * sizeof(uint32_t)),
                              w->block_count};
    int result = operation_list_extents(node->volume, file->inode, read_stamps, &reading);
    if (result != 0)
        maps_fail(w, "%s%s: %s", when, file->name, error_text(result));
    for (uint64_t block = 0; block < w->block_count && goes_on(w); block++) {
        if (reading.stamps[block] != file->stamps[block])
            maps_fail(w, "%sblock %llu of %s has %x instead of %x", when, (unsigned long long)block,
                      file->name, reading.stamps[block], file->stamps[block]);
    }
    free(reading.stamps);
}

static void unmount_and_check(struct maps_world *w, struct ring2_node *nodes, unsigned count)
{
    const char *when = nodes->disk == w->lun ? "" : "after a power cut, ";
    char output[MAPS_FAILURE_BYTES - 32];
    if (ring2_unmount(nodes, count) != 0)
        maps_fail(w, "%sthe volume cannot be unmounted", when);
    world_run(nodes->world); // frames under way find nobody
    for (unsigned i = 0; i < count; i++) {
        if (nodes[i].log.error_count > 0)
            maps_fail(w, "%snode %u has logged: %s", when, i, nodes[i].log.first_error);
    }
    if (goes_on(w) && ring2_fsck_run(nodes->world, nodes->disk, output, sizeof(output)) != 0)
        maps_fail(w, "%sfsck: %s", when, output);
}

// --- power cuts ----------------------------------------------------------------------------------

struct cut {
    struct maps_world *w;
    struct ring2_node node;
};

static void verify_synced(void *argument)
{
    struct cut *cut = argument;
    for (unsigned i = 0; i < MAPS_FILES; i++) {
        if (cut->w->files[i].is_synced)
            maps_verify(cut->w, &cut->node, &cut->w->files[i]);
    }
}

// fsck runs twice: with the deletions that were under way, and when the mount has ended them.
static void check_copy(struct cut *cut, struct world *world, struct sim_disk *lun)
{
    struct maps_world *w = cut->w;
    char output[MAPS_FAILURE_BYTES - 32];
    int result = ring2_replay(world, lun);
    if (result == 0 && ring2_fsck_run(world, lun, output, sizeof(output)) != 0)
        maps_fail(w, "after a replay, fsck: %s", output);
    if (result == 0)
        result = ring2_mount(&cut->node, 1, world, lun, w->trace != NULL);
    if (result != 0) {
        maps_fail(w, "after a power cut, the mount: %s", error_text(result));
        return;
    }
    ring2_run(world, verify_synced, cut);
    unmount_and_check(w, &cut->node, 1);
}

static void on_write(void *context, const struct sim_disk_write *write)
{
    struct maps_world *w = context;
    struct world world;
    (void)write;
    if (!goes_on(w) || w->cuts_left == 0 || maps_draw(w, WRITES_OF_A_CUT) != 0)
        return;
    struct scheduler *scheduler = scheduler_new();
    struct cut *cut = memory_new(sizeof(*cut));
    cut->w = w;
    world_init(&world, random_u64(&w->random), scheduler);
    struct sim_disk *lun = sim_disk_clone(w->lun, &world, &w->random);
    check_copy(cut, &world, lun);
    sim_disk_free(lun);
    world_deinit(&world);
    scheduler_free(scheduler);
    free(cut);
    w->cuts_left--;
    w->tally.cuts++;
}

// --- the course ----------------------------------------------------------------------------------

static void run_client(void *argument)
{
    struct maps_world *w = argument;
    while (w->steps_left > 0 && goes_on(w))
        maps_step(w);
    w->client_count--;
    wait_queue_wake_all(w->world.scheduler, &w->ended);
}

static void run_clients(struct maps_world *w)
{
    w->steps_left = 10 + (unsigned)maps_draw(w, 40);
    for (w->client_count = 0; w->client_count < CLIENTS; w->client_count++)
        coroutine_start(w->world.scheduler, "client", run_client, w);
    while (w->client_count > 0)
        wait_queue_wait(w->world.scheduler, &w->ended);
}

// The files go one by one, and the others must not notice. fsck then finds what has leaked.
static void run(void *argument)
{
    struct maps_world *w = argument;
    maps_make_first(w, maps_draw(w, 16) == 0 ? DEEP_EXTENTS : maps_draw(w, 800));
    sim_disk_set_hook(w->lun, on_write, w);
    run_clients(w);
    ring2_scrub(&w->nodes[w->node_count - 1], SCRUB_BLOCKS_A_SECOND);
    run_clients(w);
    for (struct maps_file *file = w->files; file < w->files + MAPS_FILES; file++) {
        if (file->inode == 0)
            continue;
        maps_close(w, file);
        maps_verify(w, &w->nodes[0], file);
        maps_delete(w, file);
    }
    w->cuts_left = 0;
}

bool maps_history_run(uint64_t seed, FILE *trace, struct maps_tally *tally,
                      char failure[MAPS_FAILURE_BYTES])
{
    const struct sim_disk_options options = {.size_bytes = VOLUME_BYTES,
                                             .sector_bytes = 512,
                                             .has_volatile_cache = true,
                                             .latency_ns_min = 1000,
                                             .latency_ns_max = 50000};
    const struct ring2_geometry geometry = {.size_bytes = VOLUME_BYTES,
                                            .slot_count = RING2_NODES_AT_ONCE,
                                            .journal_bytes = JOURNAL_BYTES};
    struct scheduler *scheduler = scheduler_new();
    struct maps_world *w = memory_new(sizeof(*w));
    w->trace = trace;
    w->failure = failure;
    w->cuts_left = CUTS_MAX;
    failure[0] = '\0';
    random_init(&w->random, seed);
    world_init(&w->world, seed, scheduler);
    wait_queue_init(&w->ended);
    w->node_count = 1 + (unsigned)maps_draw(w, RING2_NODES_AT_ONCE);
    w->lun = sim_disk_new(&w->world, &options);
    ring2_format(&w->world, w->lun, &geometry);
    CHECK(ring2_mount(w->nodes, w->node_count, &w->world, w->lun, trace != NULL) == 0);
    for (unsigned i = 0; i < w->node_count; i++)
        w->nodes[i].volume->options.shares_small_maps |= seed % 4 != 0;
    ring2_run(&w->world, run, w);
    unmount_and_check(w, w->nodes, w->node_count);
    *tally = w->tally;
    sim_disk_free(w->lun);
    world_deinit(&w->world);
    scheduler_free(scheduler);
    free(w);
    return failure[0] != '\0';
}
