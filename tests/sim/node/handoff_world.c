// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/node/handoff_world.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"
#include "dlm/dlm.h"
#include "fs/locks/dlm_service.h"
#include "fs/operations/operation.h"
#include "journal/journal.h"
#include "tests/sim/node/ring2_fsck.h"

enum { VOLUME_BYTES = 256 << 20, JOURNAL_BYTES = 8 << 20 };

struct name {
    char text[16];
};

static struct name name_of(unsigned number)
{
    struct name name;
    snprintf(name.text, sizeof(name.text), "%u", number);
    return name;
}

struct handoff_world *handoff_world_new(uint64_t seed, uint64_t latency_ns, bool takes_fua)
{
    struct handoff_world *w = memory_new(sizeof(*w));
    const struct sim_disk_options disk = {
        .size_bytes = VOLUME_BYTES,
        .sector_bytes = 512,
        .has_volatile_cache = true,
        .takes_fua = takes_fua,
        .latency_ns_min = latency_ns / 2,
        .latency_ns_max = latency_ns,
    };
    const struct ring2_geometry geometry = {
        .size_bytes = VOLUME_BYTES, .slot_count = HANDOFF_NODES, .journal_bytes = JOURNAL_BYTES};
    world_init(&w->world, seed, scheduler_new());
    w->disk = sim_disk_new(&w->world, &disk);
    ring2_format(&w->world, w->disk, &geometry);
    CHECK(ring2_mount(w->nodes, HANDOFF_NODES, &w->world, w->disk, false) == 0);
    w->directory = w->nodes[0].volume->geometry.root_inode;
    return w;
}

bool handoff_world_free(struct handoff_world *w)
{
    struct scheduler *scheduler = w->world.scheduler;
    char output[400];
    bool is_sound = ring2_unmount(w->nodes, HANDOFF_NODES) == 0;
    world_run(&w->world); // frames under way find nobody
    for (unsigned i = 0; i < HANDOFF_NODES; i++)
        is_sound = is_sound && w->nodes[i].log.error_count == 0;
    is_sound = is_sound && ring2_fsck_run(&w->world, w->disk, output, sizeof(output)) == 0;
    sim_disk_free(w->disk);
    world_deinit(&w->world);
    scheduler_free(scheduler);
    free(w);
    return is_sound;
}

struct handoff_costs handoff_costs_now(const struct handoff_world *w)
{
    struct sim_disk_counts disk = sim_disk_counts_get(w->disk);
    struct handoff_costs costs = {.ns = w->world.now_ns,
                                  .reads = disk.read_count,
                                  .writes = disk.write_count,
                                  .flushes = disk.flush_count};
    for (unsigned i = 0; i < HANDOFF_NODES; i++) {
        struct journal_status journal;
        journal_status_get(w->nodes[i].volume->journal, &journal);
        costs.commits += journal.commit_count;
        costs.messages += dlm_core_counters(dlm_service_core(w->nodes[i].locks))->messages_sent;
    }
    return costs;
}

struct handoff_costs handoff_costs_since(const struct handoff_world *w, struct handoff_costs then)
{
    struct handoff_costs now = handoff_costs_now(w);
    return (struct handoff_costs){
        .ns = now.ns - then.ns,
        .reads = now.reads - then.reads,
        .writes = now.writes - then.writes,
        .flushes = now.flushes - then.flushes,
        .commits = now.commits - then.commits,
        .messages = now.messages - then.messages,
    };
}

void handoff_sleep(struct handoff_world *w, uint64_t ns)
{
    environment_sleep(&w->nodes[0].world_node.environment, ns);
}

struct open_file *handoff_create(struct handoff_world *w, unsigned node, unsigned name)
{
    static const struct credentials user = {.uid = 1000, .gid = 1000};
    struct volume *volume = w->nodes[node].volume;
    struct name text = name_of(name);
    struct attributes attributes;
    struct open_file *file = NULL;
    CHECK(operation_lookup(volume, w->directory, text.text, &attributes) == -ENOENT);
    CHECK(operation_create(volume, w->directory, text.text, S_IFREG | 0644, 0, &user,
                           O_RDWR | O_CREAT | O_EXCL, &attributes, &file) == 0);
    return file;
}

struct open_file *handoff_open(struct handoff_world *w, unsigned node, unsigned name, int flags)
{
    struct open_file *file = NULL;
    CHECK(operation_open(w->nodes[node].volume, handoff_stat(w, node, name), flags, &file) == 0);
    return file;
}

void handoff_close(struct handoff_world *w, unsigned node, struct open_file *file)
{
    CHECK(operation_release(w->nodes[node].volume, file) == 0);
}

uint64_t handoff_stat(struct handoff_world *w, unsigned node, unsigned name)
{
    struct name text = name_of(name);
    struct attributes attributes;
    CHECK(operation_lookup(w->nodes[node].volume, w->directory, text.text, &attributes) == 0);
    return attributes.inode;
}

void handoff_unlink(struct handoff_world *w, unsigned node, unsigned name)
{
    struct name text = name_of(name);
    handoff_stat(w, node, name);
    CHECK(operation_unlink(w->nodes[node].volume, w->directory, text.text) == 0);
}
