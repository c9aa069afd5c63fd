// SPDX-License-Identifier: Apache-2.0
// The model knows nothing of records or generations. The disk holds a counter; a guest remembers
// the value that it saw last, as a real one has cached the disk's contents.
#include "tests/sim/export/migrations.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/random.h"
#include "fs/export/ownership.h"
#include "fs/export/vhost/vhost_owner.h"
#include "tests/sim/node/ring2_node.h"

enum { NODES = 3, STEPS = 400, BLOCK = 4096, DISK_BYTES = 136 << 20, INITIAL = 1 };

struct guest {
    bool exists, is_started;
    bool has_tried;    // to get the disk on this node
    unsigned family;   // the same in all copies of one boot
    uint64_t position; // INITIAL, or unique
    uint64_t cached;   // the counter as it saw it last; 0: it has not read the disk
};

struct host {
    struct ownership ownership; // first
    struct disk_claim saved;
    bool dies_at_save, is_gone;
    struct open_file *file;
    struct guest guest;
};

struct model {
    struct world world;
    struct ring2_node nodes[NODES];
    struct host hosts[NODES];
    struct random random;
    char *failure;
    uint64_t inode, counter, positions;
    unsigned families;
    struct host *holder;       // of the guest that had the disk last and still exists; or NULL
    unsigned holder_family;    // of that guest
    uint64_t offered_position; // where it has stopped; 0: it has not
    uint8_t *block;
};

static bool fails(struct model *model, const struct host *host, const char *what)
{
    snprintf(model->failure, MIGRATIONS_FAILURE_BYTES, "node %u: %s", host->saved.node_id, what);
    return false;
}

static struct host *any_host(struct model *model)
{
    return &model->hosts[random_below(&model->random, NODES)];
}

static struct vhost_position position_of(const struct guest *guest)
{
    return (struct vhost_position){.digest = guest->position,
                                   .is_initial = guest->position == INITIAL};
}

// --- workers -------------------------------------------------------------------------------------

static int save(struct ownership *ownership)
{
    struct host *host = (struct host *)ownership;
    if (host->dies_at_save)
        return -EINTR;
    host->saved = ownership->claim;
    return 0;
}

static bool is_gone(void *context, uint32_t node_id)
{
    const struct model *model = context;
    return model->hosts[node_id - 1].is_gone;
}

static void end_worker(struct host *host)
{
    CHECK(operation_end_claim(host->file, true) == 0);
    host->ownership.is_owner = false;
    host->ownership.claim = host->saved;
    host->dies_at_save = false;
}

static bool restart_worker(struct model *model, struct host *host)
{
    end_worker(host);
    host->is_gone = false;
    CHECK(ownership_resume(&host->ownership, host->file) == 0);
    bool must_own = model->holder == host && model->offered_position == 0;
    return host->ownership.is_owner == must_own ||
           fails(model, host, "a new worker is wrong about who owns the disk");
}

// Its guest lives on, cut off.
static bool lose_node(struct model *model, struct host *host)
{
    (void)model;
    end_worker(host);
    host->is_gone = true;
    return true;
}

// --- guests --------------------------------------------------------------------------------------

static bool is_due(const struct model *model, const struct host *host)
{
    const struct guest *guest = &host->guest;
    if (model->holder == NULL)
        return !guest->has_tried;
    if (model->holder == host)
        return true;
    if (guest->position == INITIAL)
        return model->holder->is_gone && !guest->has_tried;
    return guest->position == model->offered_position;
}

static bool check_new_owner(struct model *model, struct host *host)
{
    const struct guest *guest = &host->guest;
    for (const struct host *other = model->hosts; other < model->hosts + NODES; other++) {
        if (other != host && other->ownership.is_owner)
            return fails(model, host, "two nodes own the disk");
    }
    if (guest->cached != 0 && guest->cached != model->counter)
        return fails(model, host, "a guest continues after another one has written");
    if (model->holder != NULL && !model->holder->is_gone && model->holder_family != guest->family)
        return fails(model, host, "a second guest took the disk from one that still exists");
    model->holder = host;
    model->holder_family = guest->family;
    model->offered_position = 0;
    return true;
}

static bool kill_guest(struct model *model, struct host *host)
{
    CHECK(ownership_release(&host->ownership, host->file) == 0);
    host->guest = (struct guest){0};
    if (model->holder == host)
        model->holder = NULL;
    return true;
}

// A stale copy that first starts on a disk without an owner is an outdated saved state, which
// nothing can recognise.
static bool is_outdated_save(const struct model *model, const struct guest *guest)
{
    return model->holder == NULL && !guest->has_tried && guest->cached != 0 &&
           guest->cached != model->counter;
}

static bool start_rings(struct model *model, struct host *host)
{
    struct guest *guest = &host->guest;
    uint32_t holder;
    if (!guest->exists)
        *guest = (struct guest){.exists = true, .family = ++model->families, .position = INITIAL};
    if (is_outdated_save(model, guest))
        return kill_guest(model, host);
    struct vhost_position position = position_of(guest);
    bool must_get = is_due(model, host);
    guest->is_started = true;
    host->dies_at_save = must_get && random_one_in(&model->random, 6);
    int result = ownership_take(&host->ownership, host->file, &position, &holder);
    guest->has_tried = guest->has_tried || !position.is_initial || host->ownership.is_owner;
    if (!host->ownership.is_owner)
        return !must_get || fails(model, host, "a guest did not get the disk that is due to it");
    return check_new_owner(model, host) && (result == 0 || restart_worker(model, host));
}

static bool stop_rings(struct model *model, struct host *host)
{
    struct vhost_position position = position_of(&host->guest);
    if (!host->guest.is_started)
        return true;
    if (host->ownership.is_owner)
        model->offered_position = position.digest;
    host->guest.is_started = false;
    CHECK(ownership_offer(&host->ownership, host->file, &position) == 0);
    return true;
}

static bool reboot_guest(struct model *model, struct host *host)
{
    stop_rings(model, host);
    host->guest.position = INITIAL;
    host->guest.cached = 0;
    return true;
}

static bool use_disk(struct model *model, struct host *host)
{
    struct volume *volume = host->ownership.volume;
    uint64_t found = 0;
    if (!host->guest.is_started || !host->ownership.is_owner)
        return true;
    memset(model->block, 0, BLOCK);
    CHECK(operation_read(volume, host->file, 0, model->block, BLOCK) >= 0);
    memcpy(&found, model->block, sizeof(found));
    if (found != model->counter)
        return fails(model, host, "the last owner's write is missing");
    host->guest.cached = ++model->counter;
    host->guest.position = ++model->positions;
    memcpy(model->block, &model->counter, sizeof(model->counter));
    return operation_write(volume, host->file, 0, model->block, BLOCK) == BLOCK ||
           fails(model, host, "the owner cannot write");
}

// Sometimes the source's worker does not hear that the rings stop.
static bool migrate(struct model *model, struct host *source)
{
    struct host *destination = any_host(model);
    if (!source->guest.exists || destination == source || destination->is_gone ||
        destination == model->holder)
        return true;
    kill_guest(model, destination);
    if (!random_one_in(&model->random, 5))
        stop_rings(model, source);
    source->guest.is_started = false;
    destination->guest = source->guest;
    destination->guest.has_tried = false;
    return true;
}

// --- a run ---------------------------------------------------------------------------------------

static bool step(struct model *model)
{
    static bool (*const steps[])(struct model * model, struct host * host) = {
        start_rings, start_rings, start_rings, start_rings,  use_disk,       use_disk,
        use_disk,    use_disk,    stop_rings,  migrate,      migrate,        migrate,
        kill_guest,  kill_guest,  lose_node,   reboot_guest, restart_worker,
    };
    bool is_holder = model->holder != NULL && random_one_in(&model->random, 3);
    struct host *host = is_holder ? model->holder : any_host(model);
    if (host->is_gone)
        return !random_one_in(&model->random, 3) || restart_worker(model, host);
    return steps[random_below(&model->random, sizeof(steps) / sizeof(steps[0]))](model, host);
}

static void open_host(struct model *model, unsigned index)
{
    struct host *host = &model->hosts[index];
    host->saved = (struct disk_claim){.node_id = index + 1, .export_id = {(uint8_t)(index + 1)}};
    host->ownership = (struct ownership){.volume = model->nodes[index].volume,
                                         .claim = host->saved,
                                         .is_gone = is_gone,
                                         .is_gone_context = model,
                                         .save = save};
    CHECK(operation_open(host->ownership.volume, model->inode, O_RDONLY, &host->file) == 0);
}

static void run(void *argument)
{
    static const struct credentials root = {.uid = 0};
    struct model *model = argument;
    struct volume *volume = model->nodes[0].volume;
    struct attributes made;
    CHECK(operation_create(volume, volume->geometry.root_inode, "disk", S_IFREG | 0600, 0, &root,
                           -1, &made, NULL) == 0);
    model->inode = made.inode;
    for (unsigned i = 0; i < NODES; i++)
        open_host(model, i);
    bool is_good = true;
    for (unsigned i = 0; is_good && i < STEPS; i++)
        is_good = step(model);
    for (struct host *host = model->hosts; host < model->hosts + NODES; host++) {
        CHECK(operation_end_claim(host->file, false) == 0);
        CHECK(operation_release(host->ownership.volume, host->file) == 0);
    }
}

bool migrations_run(uint64_t seed, char failure[MIGRATIONS_FAILURE_BYTES])
{
    const struct sim_disk_options options = {.size_bytes = DISK_BYTES,
                                             .sector_bytes = 512,
                                             .latency_ns_min = 1000,
                                             .latency_ns_max = 50000};
    const struct ring2_geometry geometry = {
        .size_bytes = DISK_BYTES, .slot_count = NODES + 1, .journal_bytes = 8 << 20};
    struct scheduler *scheduler = scheduler_new();
    struct model *model = memory_new(sizeof(*model));
    model->failure = failure;
    model->positions = INITIAL;
    model->block = block_buffer_new((size_t)3 * BLOCK);
    failure[0] = '\0';
    random_init(&model->random, seed);
    world_init(&model->world, seed, scheduler);
    struct sim_disk *disk = sim_disk_new(&model->world, &options);
    ring2_format(&model->world, disk, &geometry);
    CHECK(ring2_mount(model->nodes, NODES, &model->world, disk, false) == 0);
    ring2_run(&model->world, run, model);
    CHECK(ring2_unmount(model->nodes, NODES) == 0);
    world_run(&model->world);
    sim_disk_free(disk);
    world_deinit(&model->world);
    scheduler_free(scheduler);
    free(model->block);
    free(model);
    return failure[0] != '\0';
}
