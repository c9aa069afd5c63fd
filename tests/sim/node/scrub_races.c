// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/node/scrub_races.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/random.h"
#include "fs/admin/scrubber.h"
#include "fs/operations/operation.h"
#include "fs/quota/quota.h"
#include "tests/sim/node/ring2_node.h"

enum {
    NODES = 2,
    DIRECTORIES = 5,
    FILES = 8,
    NAMES = 3, // that a directory may have for them
    CHANGES_MAX = 3,
    DISK_EXTENTS = 250,
    VOLUME_BYTES = 64 << 20,
    SCRUB_BLOCKS_PER_SECOND = 100,
};

static const uint64_t second_ns = 1000000000;
static const struct credentials user = {.uid = 1000, .gid = 1000};

struct race {
    struct world world;
    struct random random;
    struct ring2_node nodes[NODES];
    uint64_t directories[DIRECTORIES], files[FILES];
    struct open_file *unnamed; // of `unnamed_of`; NULL: none is open
    struct volume *unnamed_of;
    struct open_file *disk, *snapshot; // of node 1; NULL in most histories
    uint64_t disk_inode;
    unsigned change_count; // while the scrub ran
    struct scrubber_status status;
};

// --- changes: any of them may find its file or name gone, or there, and then does nothing --------

static uint64_t below(struct race *race, uint64_t end)
{
    return random_below(&race->random, end);
}

static uint64_t some_directory(struct race *race)
{
    return race->directories[below(race, DIRECTORIES)];
}

static uint64_t some_file(struct race *race)
{
    return race->files[below(race, FILES)];
}

static const char *some_name(struct race *race)
{
    static const char *const names[NAMES + 1] = {"a", "b", "c", "directory"};
    return names[below(race, NAMES + 1)];
}

static void link_file(struct race *race, struct volume *volume)
{
    struct attributes made;
    uint64_t file = some_file(race), directory = some_directory(race);
    operation_link(volume, file, directory, some_name(race), &made);
}

static void unlink_file(struct race *race, struct volume *volume)
{
    uint64_t directory = some_directory(race);
    operation_unlink(volume, directory, some_name(race));
}

static void rename_something(struct race *race, struct volume *volume)
{
    uint64_t from = some_directory(race), to = some_directory(race);
    const char *name = some_name(race);
    operation_rename(volume, from, name, to, some_name(race), 0);
}

static void give_away(struct race *race, struct volume *volume)
{
    struct attributes wanted = {.stat.st_uid = user.uid + (uid_t)below(race, 3)};
    operation_set_attributes(volume, some_file(race), &wanted, SET_UID, &wanted);
}

static void change_space(struct race *race, struct volume *volume)
{
    struct open_file *file;
    int mode = below(race, 3) == 0 ? FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE : 0;
    if (operation_open(volume, some_file(race), O_RDWR, &file) != 0)
        return;
    operation_allocate(volume, file, mode, below(race, 8) * BLOCK_BYTES, 4 * BLOCK_BYTES);
    operation_release(volume, file);
}

static void write_file(struct race *race, struct volume *volume)
{
    static const uint8_t data[2 * BLOCK_BYTES] = {1};
    struct open_file *file;
    if (operation_open(volume, some_file(race), O_RDWR, &file) != 0)
        return;
    operation_write(volume, file, below(race, 4) * BLOCK_BYTES, data, sizeof(data));
    operation_release(volume, file);
}

static void close_unnamed(struct race *race)
{
    if (race->unnamed != NULL)
        operation_release(race->unnamed_of, race->unnamed);
    race->unnamed = NULL;
}

// A clone stands on an orphan list until the next one is made.
static void clone_file(struct race *race, struct volume *volume)
{
    struct attributes made;
    close_unnamed(race);
    race->unnamed_of = volume;
    CHECK(operation_create_unnamed(volume, race->directories[0], S_IFREG | 0644, &user, O_RDWR,
                                   &made, &race->unnamed) == 0);
    operation_clone(volume, some_file(race), race->unnamed);
}

// A write to an unwritten block changes the map, and perhaps no group. The other node's look puts
// each change in place.
static void use_disk(struct race *race)
{
    static const uint8_t data[BLOCK_BYTES] = {1};
    struct volume *volume = race->nodes[1].volume;
    struct attributes seen;
    bool punches = below(race, 2) == 0;
    for (uint64_t left = 1 + below(race, 60); left > 0; left--) {
        struct open_file *file = punches && below(race, 4) == 0 ? race->snapshot : race->disk;
        uint64_t offset = (below(race, DISK_EXTENTS) * 4 + below(race, 3)) * BLOCK_BYTES;
        if (punches)
            operation_allocate(volume, file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset,
                               BLOCK_BYTES);
        else
            operation_write(volume, file, offset, data, sizeof(data));
        operation_get_attributes(race->nodes[0].volume, race->disk_inode, &seen);
    }
}

static void change_something(struct race *race)
{
    static void (*const changes[])(struct race *, struct volume *) = {
        link_file,    link_file,  unlink_file, rename_something, give_away,
        change_space, write_file, write_file,  clone_file};
    struct volume *volume = race->nodes[below(race, NODES)].volume;
    changes[below(race, sizeof(changes) / sizeof(changes[0]))](race, volume);
}

// --- a history -----------------------------------------------------------------------------------

static void sleep_ns(struct race *race, uint64_t ns)
{
    environment_sleep(race->nodes[0].volume->environment, ns);
}

static void turn_quotas_on(struct race *race)
{
    struct quota *quota = race->nodes[0].volume->quota;
    struct quota_status status;
    CHECK(quota_switch(quota, true) == 0);
    do {
        sleep_ns(race, second_ns / 10);
        CHECK(quota_get_status(quota, &status) == 0);
    } while (status.phase != QUOTA_ON);
}

// Directories one below the other, files in any of them, of both nodes' groups.
static void populate(struct race *race)
{
    struct attributes made;
    race->directories[0] = race->nodes[0].volume->geometry.root_inode;
    for (unsigned i = 1; i < DIRECTORIES; i++) {
        CHECK(operation_make_directory(race->nodes[i % NODES].volume, race->directories[i - 1],
                                       "directory", 0755, &user, &made) == 0);
        race->directories[i] = made.inode;
    }
    for (unsigned i = 0; i < FILES;) {
        uint64_t directory = some_directory(race);
        if (operation_create(race->nodes[i % NODES].volume, directory, some_name(race),
                             S_IFREG | 0644, 0, &user, -1, &made, NULL) == 0)
            race->files[i++] = made.inode;
    }
    for (unsigned i = 0; i < FILES; i++)
        write_file(race, race->nodes[i % NODES].volume);
    clone_file(race, race->nodes[0].volume);
}

static void make_disk(struct race *race)
{
    struct volume *volume = race->nodes[1].volume;
    struct attributes made;
    volume->options.shares_small_maps = true;
    CHECK(operation_create(volume, race->directories[0], "snapshot", S_IFREG | 0644, 0, &user,
                           O_RDWR, &made, &race->snapshot) == 0);
    CHECK(operation_create(volume, race->directories[0], "disk", S_IFREG | 0644, 0, &user, O_RDWR,
                           &made, &race->disk) == 0);
    race->disk_inode = made.inode;
    for (uint64_t i = 0; i < DISK_EXTENTS; i++)
        CHECK(operation_allocate(volume, race->disk, 0, i * 4 * BLOCK_BYTES, 3 * BLOCK_BYTES) == 0);
    use_disk(race);
    if (below(race, 2) == 0)
        CHECK(operation_clone(volume, made.inode, race->snapshot) == 0);
}

static bool is_scrubbing(struct race *race)
{
    scrubber_status_get(race->nodes[0].scrubber, &race->status);
    return race->status.is_running;
}

static void play(void *argument)
{
    struct race *race = argument;
    populate(race);
    if (below(race, 4) == 0)
        make_disk(race);
    turn_quotas_on(race);
    sleep_ns(race, 120 * second_ns); // totals and ledgers are settled
    ring2_scrub(&race->nodes[0], SCRUB_BLOCKS_PER_SECOND);
    for (uint64_t left = below(race, CHANGES_MAX + 1); left > 0; left--) {
        sleep_ns(race, below(race, second_ns / 2));
        race->change_count += is_scrubbing(race);
        if (race->disk != NULL)
            use_disk(race);
        else
            change_something(race);
    }
    while (is_scrubbing(race))
        sleep_ns(race, second_ns / 10);
    close_unnamed(race);
    if (race->disk != NULL) {
        operation_release(race->nodes[1].volume, race->disk);
        operation_release(race->nodes[1].volume, race->snapshot);
    }
}

static bool judge(const struct race *race, struct scrub_races_tally *tally, char *failure)
{
    const struct scrub_status *scrub = &race->status.scrub;
    bool has_all_groups = scrub->groups_compared == scrub->groups_in_use;
    const char *wrong = NULL;
    if (scrub->problem_count > 0)
        wrong = scrubber_line(race->nodes[0].scrubber, 0);
    else if (race->status.result != 0)
        wrong = "the scrub has failed";
    else if (race->change_count == 0 &&
             !(scrub->are_links_compared && scrub->are_quotas_compared && has_all_groups))
        wrong = "nothing changed, and not all was compared";
    if (race->change_count > 0) {
        tally->links += scrub->are_links_compared;
        tally->quotas += scrub->are_quotas_compared;
        tally->some_groups += scrub->groups_compared > 0 && !has_all_groups;
    }
    snprintf(failure, SCRUB_RACES_FAILURE_BYTES, "%s", wrong != NULL ? wrong : "");
    return wrong != NULL;
}

bool scrub_races_run(uint64_t seed, struct scrub_races_tally *tally,
                     char failure[SCRUB_RACES_FAILURE_BYTES])
{
    struct race *race = memory_new(sizeof(*race));
    struct scheduler *scheduler = scheduler_new();
    random_init(&race->random, seed);
    world_init(&race->world, seed, scheduler);
    struct sim_disk *disk = sim_disk_new(&race->world, &(struct sim_disk_options){
                                                           .size_bytes = VOLUME_BYTES,
                                                           .sector_bytes = 512,
                                                           .latency_ns_min = 1000,
                                                           .latency_ns_max = 2000000,
                                                       });
    ring2_format(&race->world, disk,
                 &(struct ring2_geometry){
                     .size_bytes = VOLUME_BYTES, .slot_count = NODES, .journal_bytes = 8 << 20});
    CHECK(ring2_mount(race->nodes, NODES, &race->world, disk, false) == 0);
    ring2_run(&race->world, play, race);
    bool is_failed = judge(race, tally, failure);
    CHECK(ring2_unmount(race->nodes, NODES) == 0);
    world_run(&race->world); // frames under way find nobody
    sim_disk_free(disk);
    world_deinit(&race->world);
    scheduler_free(scheduler);
    free(race);
    return is_failed;
}
