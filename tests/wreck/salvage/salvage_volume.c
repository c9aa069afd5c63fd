// SPDX-License-Identifier: Apache-2.0
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "fs/operations/operation.h"
#include "tests/wreck/salvage/salvage.h"

enum {
    VOLUME_BYTES = 1 << 30,
    JOURNAL_BYTES = 8 << 20,
    DISK_BLOCKS = 60000,
    DEEP_WRITES = 15000, // more than two levels hold
    SETTLING_SECONDS = 12,
};

static const struct credentials root = {.uid = 0};

static void create(struct maps_world *w, struct maps_file *file, uint64_t directory, char letter)
{
    struct attributes made, wanted = {.stat.st_size = (off_t)DISK_BLOCKS * BLOCK_BYTES};
    file->volume = w->nodes[0].volume;
    snprintf(file->name, sizeof(file->name), "disk-%c", letter);
    CHECK(operation_create(file->volume, directory, file->name, S_IFREG | 0600, 0, &root, O_RDWR,
                           &made, &file->open) == 0);
    file->inode = made.inode;
    CHECK(operation_set_attributes(file->volume, file->inode, &wanted, SET_SIZE, &made) == 0);
}

// To each of the first files in turn, so that their nodes are neighbours.
static void scatter(struct maps_world *w, unsigned file_count, uint64_t write_count)
{
    CLEANUP_FREE void *data = block_buffer_new(BLOCK_BYTES);
    for (uint64_t i = 0; i < write_count * file_count; i++) {
        const struct maps_file *file = &w->files[i % file_count];
        CHECK(operation_write(file->volume, file->open, maps_draw(w, DISK_BLOCKS) * BLOCK_BYTES,
                              data, BLOCK_BYTES) == BLOCK_BYTES);
    }
    for (unsigned i = 0; i < file_count; i++)
        CHECK(operation_sync_file(w->files[i].volume, w->files[i].open, false) == 0);
}

static void settle(struct maps_world *w)
{
    environment_sleep(w->nodes[0].volume->environment, SETTLING_SECONDS * 1000000000ull);
}

// Their leaves stay behind in free space, and then in the unwritten extents of a thick disk. Its
// inode may have the same number.
static void leave_stale_leaves(struct maps_world *w)
{
    struct volume *volume = w->nodes[0].volume;
    create(w, &w->files[0], volume->geometry.root_inode, 'a');
    scatter(w, 1, 1500);
    CHECK(journal_checkpoint(volume->journal) == 0);
    maps_close(w, &w->files[0]);
    CHECK(operation_unlink(volume, volume->geometry.root_inode, w->files[0].name) == 0);
    settle(w);
}

static void make_disks(struct maps_world *w, unsigned count)
{
    struct maps_file *first = &w->files[0];
    w->block_count = DISK_BLOCKS;
    leave_stale_leaves(w);
    for (unsigned i = 0; i < count; i++)
        create(w, &w->files[i], w->nodes[0].volume->geometry.root_inode, (char)('a' + i));
    if (maps_draw(w, 3) == 0)
        CHECK(operation_allocate(first->volume, first->open, FALLOC_FL_KEEP_SIZE, 0,
                                 DISK_BLOCKS / 4 * BLOCK_BYTES) == 0);
    scatter(w, count, maps_draw(w, 4) == 0 ? DEEP_WRITES / 5 : DEEP_WRITES);
}

static void take_snapshot(struct maps_world *w, unsigned disk_count, unsigned first_file)
{
    struct volume *volume = w->nodes[0].volume;
    struct attributes directory, out, immutable = {.protection = INODE_FLAG_IMMUTABLE};
    char name[] = {'s', (char)('0' + first_file), '\0'};
    CHECK(operation_make_directory(volume, volume->geometry.root_inode, name, 0700, &root,
                                   &directory) == 0);
    for (unsigned i = 0; i < disk_count; i++) {
        struct maps_file *copy = &w->files[first_file + i];
        create(w, copy, directory.inode, (char)('a' + i));
        CHECK(operation_clone(volume, w->files[i].inode, copy->open) == 0);
        maps_close(w, copy);
        CHECK(operation_set_attributes(volume, copy->inode, &immutable, SET_PROTECTION, &out) == 0);
    }
}

static uint64_t make_unrelated_directory(struct maps_world *w)
{
    struct volume *volume = w->nodes[0].volume;
    struct attributes directory;
    CHECK(operation_make_directory(volume, volume->geometry.root_inode, "other", 0700, &root,
                                   &directory) == 0);
    return directory.inode;
}

static void make_snapshots(struct maps_world *w)
{
    unsigned disk_count = 1 + (unsigned)maps_draw(w, 2),
             end = disk_count * (2 + (unsigned)maps_draw(w, 2));
    w->nodes[0].volume->options.shares_small_maps = true;
    make_disks(w, disk_count);
    for (unsigned first = disk_count; first < end; first += disk_count) {
        take_snapshot(w, disk_count, first);
        scatter(w, disk_count, 1ull << maps_draw(w, 11));
        settle(w);
    }
}

static void make_any(struct maps_world *w)
{
    w->nodes[0].volume->options.shares_small_maps = true;
    maps_make_first(w, maps_draw(w, 3) == 0 ? DEEP_WRITES : maps_draw(w, 1500));
    for (w->steps_left = 20 + (unsigned)maps_draw(w, 80); w->steps_left > 0;)
        maps_step(w);
}

struct making {
    struct maps_world *w;
    enum salvage_kind kind;
    uint64_t directory;
};

static void make(void *argument)
{
    struct making *making = argument;
    struct maps_world *w = making->w;
    if (making->kind == SALVAGE_PLAIN)
        make_disks(w, 2);
    else if (making->kind == SALVAGE_SNAPSHOTS)
        make_snapshots(w);
    else
        make_any(w);
    if (making->kind == SALVAGE_SNAPSHOTS)
        making->directory = make_unrelated_directory(w);
    for (struct maps_file *file = w->files; file < w->files + MAPS_FILES; file++) {
        maps_close(w, file);
        if (file->inode != 0)
            free(file->stamps);
    }
}

uint64_t salvage_volume_make(struct maps_world *w, enum salvage_kind kind)
{
    const struct sim_disk_options options = {.size_bytes = VOLUME_BYTES,
                                             .sector_bytes = 512,
                                             .latency_ns_min = 1000,
                                             .latency_ns_max = 50000};
    const struct ring2_geometry geometry = {
        .size_bytes = VOLUME_BYTES, .slot_count = 2, .journal_bytes = JOURNAL_BYTES};
    struct making making = {.w = w, .kind = kind};
    w->node_count = 1;
    w->lun = sim_disk_new(&w->world, &options);
    ring2_format(&w->world, w->lun, &geometry);
    CHECK(ring2_mount(w->nodes, 1, &w->world, w->lun, false) == 0);
    ring2_run(&w->world, make, &making);
    CHECK(ring2_unmount(w->nodes, 1) == 0);
    world_run(&w->world);
    return making.directory;
}
