// SPDX-License-Identifier: Apache-2.0
// A history: a volume is made, nodes mount it, clients work while things go wrong; then all is
// well, everything must go on within a bounded time, be as the model says from every node, unmount
// cleanly, and be clean for fsck.
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/error.h"
#include "fs/cluster/cluster.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"
#include "tests/sim/cluster/faults/ring3_drills.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/cluster/workload/ring3_quota.h"
#include "tests/sim/cluster/workload/ring3_tree.h"
#include "tests/sim/lib/disk.h"
#include "tests/sim/node/ring2_node.h"

// --- what parts call ---------------------------------------------------------------------------

void ring3_fail(struct ring3 *ring3, const char *format, ...)
{
    va_list arguments;
    if (ring3->result.is_failed)
        return;
    ring3->result.is_failed = true;
    va_start(arguments, format);
    vsnprintf(ring3->result.failure, sizeof(ring3->result.failure), format, arguments);
    va_end(arguments);
    ring3_trace(ring3, "FAILED: %s", ring3->result.failure);
}

void ring3_trace(struct ring3 *ring3, const char *format, ...)
{
    va_list arguments;
    uint64_t now_ns = ring3->world->now_ns;
    ring3->result.digest = (ring3->result.digest ^ now_ns) * UINT64_C(0x9e3779b97f4a7c15);
    if (ring3->options.trace == NULL)
        return;
    fprintf(ring3->options.trace, "%10llu.%06llu ", (unsigned long long)(now_ns / RING3_MS),
            (unsigned long long)(now_ns % RING3_MS));
    va_start(arguments, format);
    vfprintf(ring3->options.trace, format, arguments);
    va_end(arguments);
    fputc('\n', ring3->options.trace);
}

uint64_t ring3_between(struct ring3 *ring3, uint64_t low_ns, uint64_t high_ns)
{
    return low_ns + random_below(&ring3->world->random, high_ns - low_ns + 1);
}

bool ring3_has_extras(const struct ring3 *ring3)
{
    if (ring3->options.has_costs)
        return false;
    return !ring3->options.is_lean || (ring3->options.seed % 25 == 0 && !ring3->options.has_drills);
}

bool ring3_is_large(const struct ring3 *ring3)
{
    return ring3->machine_count > 6;
}

void ring3_arm_in(struct ring3 *ring3, struct world_event *event, uint64_t in_ns)
{
    world_event_arm(ring3->world, event, ring3->world->now_ns + in_ns);
}

// --- beginning ---------------------------------------------------------------------------------

#define JOIN_NS (250 * RING3_MS)

// Plenty, so that who comes back needs not wait for its old one; or just enough, so that all can be
// left behind (fs/cluster/slot_takeover.h).
static uint32_t draw_slot_count(struct ring3 *ring3)
{
    struct random *random = &ring3->world->random;
    if (ring3_is_large(ring3))
        return ring3->machine_count;
    if (!ring3_has_extras(ring3))
        return ring3->machine_count + (uint32_t)random_below(random, 3);
    return random_one_in(random, 4) ? ring3->machine_count : 12 + (uint32_t)random_below(random, 8);
}

static void format_volume(struct ring3 *ring3)
{
    struct random *random = &ring3->world->random;
    uint64_t journal_bytes = (uint64_t)FORMAT_JOURNAL_BLOCKS_MIN * BLOCK_BYTES;
    struct ring2_geometry geometry = {
        .slot_count = draw_slot_count(ring3),
        .journal_bytes = journal_bytes,
    };
    geometry.size_bytes = geometry.slot_count * journal_bytes + (96u << 20);
    struct sim_disk_options options = {
        .size_bytes = geometry.size_bytes + ring3_grow_rest(ring3) +
                      ring3_moves_room(ring3, geometry.size_bytes),
        .sector_bytes = random_one_in(random, 3) ? 4096 : 512,
        .has_volatile_cache = !random_one_in(random, 4) || ring3->options.has_drills,
        .takes_fua = ring3->options.seed % 3 == 0,
        .latency_ns_min = 10000,
        .latency_ns_max = 800000,
        .late_ns_max = ring3->late_ns_max,
    };
    ring3->lun_bytes = geometry.size_bytes + ring3_grow_rest(ring3);
    ring3_grow_slow(ring3, &options);
    ring3_moves_slow(ring3, &options);
    ring3->disk = sim_disk_new(ring3->world, &options);
    if (ring3_has_moves(ring3))
        ring3_moves_format(ring3, &geometry);
    else
        ring2_format(ring3->world, ring3->disk, &geometry);
}

// All must go on within twice what is promised.
static uint64_t bound_ns(const struct ring3 *ring3)
{
    return 2 * ring3->result.promised_ns;
}

// The protocol's times, one after the other, for somebody who is dead when the faults end, or dies
// of them: until a ring is made, and who is silent or cut off is expelled; until it is fenced, and
// its journal replayed; until it is on again, tries to mount again, and has the claim looked at.
static uint64_t promised_ns(const struct ring3 *ring3)
{
    struct lease_config lease = lease_config_of(ring3->lease_ns, ring3->io_max_ns);
    uint64_t link_ns = (3000 + 4000) * RING3_MS; // until it is reported, and judged
    uint64_t expel_ns = lease.lease_ns > link_ns ? lease.lease_ns : link_ns;
    uint64_t fence_ns = lease_silence_ns(&lease) + 2 * lease.beat_ns;
    uint64_t claim_ns = 2 * lease.beat_ns + lease.io_max_ns;
    uint64_t joins_ns = ring3_is_large(ring3) ? ring3->machine_count * JOIN_NS : 0; // one at a time
    return RING3_RING_NS + expel_ns + fence_ns + RING3_MOUNT_NS + claim_ns + joins_ns;
}

static void begin(struct ring3 *ring3, const struct ring3_options *options)
{
    static const unsigned lease_ms[] = {1000, 2000, 5000};
    struct random random;
    ring3->options = *options;
    random_init(&random, options->seed);
    random_init(&ring3->work_random, random_u64(&random));
    random_init(&ring3->fault_random, random_u64(&random));
    uint64_t world_seed = random_u64(&random);
    unsigned machines = random_one_in(&random, 4) ? 2 + (unsigned)random_below(&random, 4) : 3;
    unsigned operations = options->is_short
                              ? 40 + (unsigned)random_below(&random, options->is_lean ? 4 : 40)
                              : 300 + (unsigned)random_below(&random, 200);
    unsigned faults = options->is_short ? 1 : 2 + (unsigned)random_below(&random, 4);
    ring3->work_ns = (options->is_short ? 3000 : 20000 + random_below(&random, 15000)) * RING3_MS;
    ring3->lease_ns = lease_ms[random_below(&random, options->is_short ? 1 : 3)] * RING3_MS;
    ring3->late_ns_max = (50 + random_below(&random, 900)) * RING3_MS;
    ring3->io_max_ns = ring3->late_ns_max + 50 * RING3_MS;
    ring3_outages_plan(ring3);
    ring3->has_fence_command = random_one_in(&random, 4);
    ring3->machine_count = options->machine_count > 0 ? options->machine_count : machines;
    if (options->operation_count == 0)
        ring3->options.operation_count = operations;
    ring3->operations_left = ring3->options.operation_count;
    ring3->operations_healed = random_below(&random, ring3->operations_left / 8 + 1);
    ring3->has_reservations = random_one_in(&random, 3) || options->has_reservations;
    ring3->faults_left = options->fault_count == UINT_MAX ? faults : options->fault_count;
    ring3->client_count = ring3->machine_count < 4 ? 4 : ring3->machine_count;
    ring3->result.machine_count = ring3->machine_count;
    ring3_drills_plan(ring3);
    ring3_costs_plan(ring3);
    LIST_INIT(&ring3->lives);
    LIST_INIT(&ring3->sequels);
    ring3_memories_init(&ring3->memories);
    ring3->totem = ring3_totem_new(ring3, world_seed, ring3->scheduler);
    ring3->world = ring3_totem_world(ring3->totem);
    world_node_init(&ring3->client_node, ring3->world);
    format_volume(ring3);
    ring3->tree = ring3_tree_new(ring3->client_count);
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        ring3_machine_init(ring3, i);
        ring3->machines[i].lun_bytes = ring3->lun_bytes - ring3_grow_rest(ring3);
        ring3_luns_begin(&ring3->machines[i]);
    }
    for (unsigned i = 0; i < ring3->client_count; i++)
        ring3->clients[i] = ring3_client_new(ring3, i);
    ring3_reservations_start(ring3);
    ring3_totem_reform(ring3);
    for (unsigned i = 0; i < ring3->machine_count; i++)
        ring3_machine_mount_in(&ring3->machines[i], ring3_between(ring3, 0, 1500 * RING3_MS));
    ring3->result.promised_ns = promised_ns(ring3);
    ring3_check_start(ring3);
}

// --- running -------------------------------------------------------------------------------------

static bool all_are_mounted(struct ring3 *ring3)
{
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        const struct ring3_life *life = ring3->machines[i].life;
        if (life == NULL || !life->is_mounted || ring3_life_phase(life) != RING3_QUIET)
            return false;
    }
    return true;
}

static void after_step(struct ring3 *ring3)
{
    uint64_t *mount_ns = &ring3->result.waits_ns[RING3_WAIT_mount];
    ring3->result.steps++;
    if (ring3->is_healing && !ring3->is_unmounting && !all_are_mounted(ring3))
        *mount_ns = ring3->world->now_ns - ring3->healed_ns;
    ring3_faults_look(ring3);
    ring3_check_step(ring3);
}

bool ring3_run_until(struct ring3 *ring3, uint64_t for_ns, bool (*holds)(struct ring3 *ring3))
{
    uint64_t until_ns = ring3->world->now_ns + for_ns;
    while (!ring3->result.is_failed && !holds(ring3)) {
        if (ring3->world->now_ns >= until_ns || !world_step(ring3->world))
            return false;
        after_step(ring3);
    }
    return !ring3->result.is_failed;
}

static bool never(struct ring3 *ring3)
{
    (void)ring3;
    return false;
}

static bool clients_are_done(struct ring3 *ring3)
{
    return ring3->clients_at_work == 0;
}

static bool all_is_well(struct ring3 *ring3)
{
    return clients_are_done(ring3) && all_are_mounted(ring3);
}

// The faults end while some operations are under way, and some have yet to come.
static bool faults_may_end(struct ring3 *ring3)
{
    return ring3->operations_left <= ring3->operations_healed && !ring3_faults_are_due(ring3);
}

void ring3_say_who_waits(struct ring3 *ring3, const char *what)
{
    char text[280] = "";
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        const struct ring3_life *life = ring3->machines[i].life;
        struct cluster_status *status = calloc(1, sizeof(*status));
        CHECK(status != NULL);
        if (life != NULL && life->cluster != NULL)
            cluster_status_get(life->cluster, status);
        size_t length = strlen(text);
        snprintf(text + length, sizeof(text) - length, "; n%u %s: %.60s", i + 1,
                 life == NULL       ? "down"
                 : life->is_mounted ? "mounted"
                                    : "not mounted",
                 status->why);
        free(status);
    }
    const struct ring3_life *ghost;
    LIST_FOREACH (ghost, &ring3->lives, link) {
        size_t length = strlen(text);
        if (ghost->is_killed && !ghost->is_over)
            snprintf(text + length, sizeof(text) - length, "; life %u haunts", ghost->number);
    }
    for (char *end = strchr(text, '\n'); end != NULL; end = strchr(end, '\n'))
        *end = ' ';
    ring3_fail(ring3, "%s%s", what, text);
}

// In a coroutine.
struct job {
    struct ring3 *ring3;
    struct ring3_life *life;
    bool is_done;
};

static bool do_in_coroutine(struct ring3 *ring3, struct ring3_life *life, const char *what,
                            void (*body)(void *argument))
{
    struct job job = {.ring3 = ring3, .life = life};
    uint64_t until_ns = ring3->world->now_ns + bound_ns(ring3);
    coroutine_start(ring3->scheduler, what, body, &job);
    scheduler_run(ring3->scheduler);
    while (!job.is_done && ring3->world->now_ns < until_ns && world_step(ring3->world))
        after_step(ring3);
    if (!job.is_done)
        ring3_say_who_waits(ring3, what);
    return !ring3->result.is_failed;
}

static void make_shared(struct ring3 *ring3, struct volume *volume, enum ring3_kind kind,
                        const char *name)
{
    struct ring3_object *object = ring3_object_new(ring3->tree, kind, RING3_NOBODY);
    uint64_t parent = volume->geometry.root_inode;
    struct credentials who = {0, 0, 0};
    struct attributes made, wanted = {0};
    int result =
        kind == RING3_DIRECTORY
            ? operation_make_directory(volume, parent, name, 0777, &who, &made)
            : operation_create(volume, parent, name, S_IFREG | 0666, 0, &who, -1, &made, NULL);
    CHECK(result == 0);
    object->inode = made.inode;
    object->generation = made.generation;
    if (kind == RING3_DIRECTORY)
        return;
    wanted.stat.st_size = RING3_FILE_CELLS * RING3_CELL_BYTES;
    CHECK(operation_set_attributes(volume, made.inode, &wanted, SET_SIZE, &made) == 0);
    ring3_cell_set(&ring3->memories, &object->content->size, (uint64_t)wanted.stat.st_size);
}

static void set_up(void *argument)
{
    struct job *job = argument;
    struct volume *volume = job->life->volume;
    char name[16];
    for (unsigned i = 0; i < RING3_SHARED_DIRECTORIES; i++) {
        snprintf(name, sizeof(name), "shared%u", i);
        make_shared(job->ring3, volume, RING3_DIRECTORY, name);
    }
    for (unsigned i = 0; i < RING3_SHARED_FILES; i++) {
        snprintf(name, sizeof(name), "data%u", i);
        make_shared(job->ring3, volume, RING3_FILE, name);
    }
    ring3_quota_set_up(job->ring3, job->life);
    if (job->ring3->options.has_guest)
        ring3_guest_start(job->ring3, volume);
    if (job->ring3->options.has_tolerant)
        ring3_tolerant_start(job->ring3, volume);
    if (job->ring3->options.has_open_files)
        ring3_rejoin_start(job->ring3, volume);
    CHECK(operation_sync_volume(volume) == 0);
    job->is_done = true;
}

static void verify(void *argument)
{
    struct job *job = argument;
    ring3_verify(job->ring3, job->life);
    ring3_quota_verify(job->ring3, job->life);
    job->is_done = true;
}

// --- the parts of a history ------------------------------------------------------------------

// A ring is made within 1.3 s. The look at everything of a short history comes as early as it can.
static uint64_t settling_ns(const struct ring3 *ring3)
{
    return ring3->options.is_short ? ring3->lease_ns + 500 * RING3_MS
                                   : 2 * ring3->lease_ns + 3000 * RING3_MS;
}

static void grow(void *argument)
{
    struct job *job = argument;
    ring3_grow_use(job->ring3, job->life);
    job->is_done = true;
}

static void look_at_grown(void *argument)
{
    struct job *job = argument;
    ring3_grow_look(job->ring3, job->life);
    job->is_done = true;
}

static void move(void *argument)
{
    struct job *job = argument;
    ring3_moves_once_more(job->ring3, job->life);
    job->is_done = true;
}

static bool use_new_groups(struct ring3 *ring3)
{
    if (ring3_grow_rest(ring3) == 0)
        return true;
    bool is_done = do_in_coroutine(ring3, ring3->machines[0].life, "growing", grow);
    for (unsigned i = 1; i < ring3->machine_count && is_done; i++)
        is_done = do_in_coroutine(ring3, ring3->machines[i].life, "the new groups", look_at_grown);
    return is_done;
}

static void run_parts(struct ring3 *ring3)
{
    if (!ring3_run_until(ring3, bound_ns(ring3), all_are_mounted)) {
        ring3_say_who_waits(ring3, "the first mounts");
        return;
    }
    if (!do_in_coroutine(ring3, ring3->machines[0].life, "making the shared files", set_up))
        return;
    uint64_t began_ns = ring3->world->now_ns;
    ring3->costs.mounted = ring3_costs_so_far(ring3);
    ring3->clients_at_work += ring3->client_count;
    for (unsigned i = 0; i < ring3->client_count; i++)
        coroutine_start(ring3->scheduler, "client", ring3_client_work, ring3->clients[i]);
    ring3_freezes_start(ring3);
    ring3_quota_start(ring3);
    ring3_recounts_start(ring3);
    ring3_grow_start(ring3);
    ring3_moves_work(ring3);
    ring3_faults_start(ring3);
    ring3_run_until(ring3, 4 * ring3->work_ns, faults_may_end);
    if (ring3->result.is_failed)
        return;
    ring3_heal(ring3);
    ring3_run_until(ring3, settling_ns(ring3), never); // what was under way still comes
    if (!ring3_run_until(ring3, bound_ns(ring3) - settling_ns(ring3), all_is_well)) {
        ring3_say_who_waits(ring3, "all is well and somebody waits for ever");
        return;
    }
    if (!ring3_costs_measure(ring3))
        return;
    if (ring3_has_moves(ring3) &&
        !do_in_coroutine(ring3, ring3->machines[0].life, "a LUN leaves", move))
        return;
    unsigned stride = ring3_is_large(ring3) ? (ring3->machine_count - 1) / 3 : 1;
    for (unsigned i = 0; i < ring3->machine_count; i += stride) {
        if (!do_in_coroutine(ring3, ring3->machines[i].life, "the look at everything", verify))
            return;
    }
    if (!use_new_groups(ring3))
        return;
    ring3->result.virtual_ns = ring3->world->now_ns - began_ns;
    if (!ring3_drills_run(ring3) || !ring3_unmount_all(ring3, bound_ns(ring3)))
        return;
    ring3->result.refused_writes = sim_disk_counts_get(ring3->disk).refused_count;
    ring3_reservations_check(ring3);
    ring3_check_volume(ring3);
    ring3_copies_check(ring3);
}

static void end(struct ring3 *ring3)
{
    struct ring3_life *life;
    ring3_faults_end(ring3);
    ring3_reservations_end(ring3);
    for (unsigned i = 0; i < ring3->client_count; i++)
        ring3_client_free(ring3->clients[i]);
    while ((life = LIST_FIRST(&ring3->lives)) != NULL)
        ring3_life_free(life);
    for (unsigned i = 0; i < ring3->machine_count; i++)
        ring3_machine_deinit(&ring3->machines[i]);
    ring3_tree_free(ring3->tree);
    ring3_memories_deinit(&ring3->memories);
    ring3_quota_free(ring3);
    sim_disk_free(ring3->disk);
    free(ring3->room);
    world_run(ring3->world); // frames under way find nobody
    ring3_totem_free(ring3->totem);
    CHECK(scheduler_alive(ring3->scheduler) == 0);
    free(ring3);
}

struct scheduler *ring3_scheduler_new(void)
{
    struct scheduler *scheduler = scheduler_new();
    scheduler_keep(scheduler, 1024);
    return scheduler;
}

// After a failure coroutines may be left: their world goes with the process.
void ring3_run(const struct ring3_options *options, struct ring3_result *result)
{
    struct ring3 *ring3 = calloc(1, sizeof(*ring3));
    CHECK(ring3 != NULL);
    ring3->scheduler = options->scheduler;
    begin(ring3, options);
    run_parts(ring3);
    *result = ring3->result;
    if (!result->is_failed)
        end(ring3);
}
