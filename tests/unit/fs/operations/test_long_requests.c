// SPDX-License-Identifier: Apache-2.0
// Requests whose work grows with a file's extent map: they go in slices (rule 138), or share the
// map (rule 94). Their cost, and how long others wait, is counted in requests to the LUN.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/memory.h"
#include "fs/files/live_inode.h"
#include "fs/lanes/receipt_table.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation.h"
#include "fs/operations/resume.h"
#include "tests/sim/mutation/unit_hunt.h"
#include "tests/sim/node/handoff_world.h"
#include "tests/sim/node/ring2_fsck.h"

enum { A, B, C };
enum { DISK, COPY, SECOND_COPY, FILLER };
enum { EXTENTS = 8000, DISK_BLOCKS = 2 * EXTENTS };

#define DISK_BYTES ((uint64_t)DISK_BLOCKS * BLOCK_BYTES)

struct trial {
    struct handoff_world *w;
    int (*request)(struct trial *t); // on A
    void (*disturb)(struct trial *t);
    int mode;
    struct open_file *disk, *copy, *guest_disk; // the last one on B
    struct live_inodes_meant meant;
    struct volume_upcalls upcalls;
    uint64_t *block;
    int result;
    bool is_done, was_running; // when the other party's wait ended
    uint64_t requests;
};

static struct volume *volume_of(const struct trial *t, unsigned node)
{
    return t->w->nodes[node].volume;
}

static uint64_t request_count(const struct trial *t)
{
    struct sim_disk_counts counts = sim_disk_counts_get(t->w->disk);
    return counts.read_count + counts.write_count;
}

static void write_stamp(struct trial *t, unsigned node, struct open_file *file, uint64_t block)
{
    t->block[0] = block + 1;
    CHECK(operation_write(volume_of(t, node), file, block * BLOCK_BYTES, t->block, BLOCK_BYTES) ==
          BLOCK_BYTES);
}

static uint64_t read_stamp(struct trial *t, struct open_file *file, uint64_t block)
{
    CHECK(operation_read(volume_of(t, A), file, block * BLOCK_BYTES, t->block, BLOCK_BYTES) ==
          BLOCK_BYTES);
    return t->block[0];
}

static uint64_t allocated_blocks(struct trial *t, unsigned name)
{
    struct attributes attributes;
    CHECK(operation_get_attributes(volume_of(t, A), handoff_stat(t->w, A, name), &attributes) == 0);
    return (uint64_t)attributes.stat.st_blocks / (BLOCK_BYTES / 512);
}

// Afterwards no node has anything left to write.
static void freeze_and_thaw(struct trial *t, unsigned node)
{
    struct freeze *freeze = volume_of(t, node)->freeze;
    uint64_t before = request_count(t);
    CHECK(freeze_hold(freeze) == 0);
    t->requests = request_count(t) - before;
    t->was_running = !t->is_done;
    freeze_let_go(freeze);
    handoff_sleep(t->w, 100 * HANDOFF_MS);
}

// On C, so that A has to read its map. Every second block is a hole.
static void make_disk(struct trial *t, uint64_t extent_count, bool is_written)
{
    struct volume *volume = volume_of(t, C);
    struct open_file *file = handoff_create(t->w, C, DISK);
    struct attributes wanted = {.stat.st_size = (off_t)(2 * extent_count * BLOCK_BYTES)}, out;
    CHECK(operation_set_attributes(volume, handoff_stat(t->w, C, DISK), &wanted, SET_SIZE, &out) ==
          0);
    for (uint64_t i = extent_count; i-- > 0;) {
        CHECK(operation_allocate(volume, file, 0, 2 * i * BLOCK_BYTES, BLOCK_BYTES) == 0);
        if (is_written)
            write_stamp(t, C, file, 2 * i);
    }
    handoff_close(t->w, C, file);
    freeze_and_thaw(t, C);
}

static void check_stamps(struct trial *t, struct open_file *file, bool are_zeros)
{
    for (uint64_t block = 0; block < DISK_BLOCKS - 2; block += 7)
        CHECK(read_stamp(t, file, block) == (are_zeros || block % 2 != 0 ? 0 : block + 1));
}

static void run(struct trial *t, void (*body)(void *argument))
{
    t->w = handoff_world_new(1, HANDOFF_MS, true);
    t->block = block_buffer_new(BLOCK_BYTES);
    ring2_run(&t->w->world, body, t);
    print_message("%llu requests\n", (unsigned long long)t->requests);
    free(t->block);
    assert_true(handoff_world_free(t->w));
}

// --- the long requests ---------------------------------------------------------------------------

static int allocate(struct trial *t)
{
    return operation_allocate(volume_of(t, A), t->disk, t->mode, 0, DISK_BYTES);
}

// It is not the whole file, so its map is copied.
static int copy_range(struct trial *t)
{
    uint64_t length = DISK_BYTES - BLOCK_BYTES;
    ssize_t done = operation_copy(volume_of(t, A), t->disk, 0, t->copy, 0, length);
    return done < 0 ? (int)done : (uint64_t)done < length ? -EINTR : 0;
}

static int clone_by_copy(struct trial *t)
{
    return operation_clone(volume_of(t, A), handoff_stat(t->w, A, DISK), t->copy);
}

static void run_request(void *argument)
{
    struct trial *t = argument;
    live_inode_mean(t->w->world.scheduler, &t->meant);
    t->result = t->request(t);
    t->is_done = true;
}

static void check_outcome(struct trial *t)
{
    if (t->request != allocate) {
        check_stamps(t, t->copy, false);
        return;
    }
    check_stamps(t, t->disk, t->mode != 0);
    if ((t->mode & FALLOC_FL_PUNCH_HOLE) != 0)
        CHECK(allocated_blocks(t, DISK) < 8);
    else
        CHECK(allocated_blocks(t, DISK) >= DISK_BLOCKS);
}

// --- who wants their locks -----------------------------------------------------------------------

static void freeze_elsewhere(struct trial *t)
{
    freeze_and_thaw(t, B);
}

static void write_elsewhere(struct trial *t)
{
    uint64_t before = request_count(t);
    write_stamp(t, B, t->guest_disk, DISK_BLOCKS - 2);
    t->requests = request_count(t) - before;
    t->was_running = !t->is_done;
}

// The next worker repeats the request.
static void restart(struct trial *t)
{
    uint64_t before = request_count(t);
    t->meant.is_cut_short = true;
    while (!t->is_done)
        handoff_sleep(t->w, HANDOFF_MS);
    t->requests = request_count(t) - before;
    t->was_running = t->result == -EINTR;
    t->result = t->request(t);
}

static int refuse(struct volume *volume)
{
    (void)volume;
    return -EOPNOTSUPP;
}

// As on a volume without the feature.
static void refuse_shared_maps(struct trial *t)
{
    struct volume *volume = volume_of(t, A);
    t->upcalls = *volume->upcalls;
    t->upcalls.volume_allow_shared_maps = refuse;
    volume->upcalls = &t->upcalls;
}

static void disturb_request(void *argument)
{
    struct trial *t = argument;
    make_disk(t, EXTENTS, true);
    t->guest_disk = handoff_open(t->w, B, DISK, O_RDWR);
    t->disk = handoff_open(t->w, A, DISK, O_RDWR);
    t->copy = handoff_create(t->w, A, COPY);
    if (t->request == clone_by_copy)
        refuse_shared_maps(t);
    uint64_t before = handoff_costs_now(t->w).reads;
    coroutine_start(t->w->world.scheduler, "long request", run_request, t);
    while (handoff_costs_now(t->w).reads < before + 16)
        handoff_sleep(t->w, HANDOFF_MS);
    t->disturb(t);
    while (!t->is_done)
        handoff_sleep(t->w, HANDOFF_MS);
    CHECK(t->result == 0);
    check_outcome(t);
    handoff_close(t->w, B, t->guest_disk);
    handoff_close(t->w, A, t->disk);
    handoff_close(t->w, A, t->copy);
}

static void try_one(struct trial t, void (*disturb)(struct trial *t))
{
    t.disturb = disturb;
    run(&t, disturb_request);
    assert_true(t.was_running);
    assert_in_range(t.requests, 0, 80);
}

static void try_all(struct trial t)
{
    try_one(t, freeze_elsewhere);
    try_one(t, write_elsewhere);
    try_one(t, restart);
}

static void test_fallocate_gives_way(void **state)
{
    (void)state;
    try_all(
        (struct trial){.request = allocate, .mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE});
    try_one((struct trial){.request = allocate, .mode = 0}, freeze_elsewhere);
    try_one((struct trial){.request = allocate, .mode = FALLOC_FL_ZERO_RANGE}, write_elsewhere);
}

static void test_copy_of_a_range_gives_way(void **state)
{
    (void)state;
    try_all((struct trial){.request = copy_range});
}

static void test_clone_that_copies_its_map_gives_way(void **state)
{
    (void)state;
    try_one((struct trial){.request = clone_by_copy}, freeze_elsewhere);
    try_one((struct trial){.request = clone_by_copy}, restart);
}

// --- sharing -------------------------------------------------------------------------------------

static ssize_t copy_all(struct trial *t, unsigned node, struct open_file *to)
{
    struct open_file *from = handoff_open(t->w, node, DISK, O_RDONLY);
    ssize_t done = operation_copy(volume_of(t, node), from, 0, to, 0, UINT32_MAX);
    handoff_close(t->w, node, from);
    return done;
}

// The first copy reads the map once, as the first snapshot does.
static void copy_twice(void *argument)
{
    struct trial *t = argument;
    make_disk(t, EXTENTS, true);
    struct open_file *first = handoff_create(t->w, B, COPY);
    CHECK(copy_all(t, B, first) == (ssize_t)DISK_BYTES);
    handoff_close(t->w, B, first);
    t->copy = handoff_create(t->w, A, SECOND_COPY);
    uint64_t before = request_count(t);
    CHECK(copy_all(t, A, t->copy) == (ssize_t)DISK_BYTES);
    CHECK(operation_sync_volume(volume_of(t, A)) == 0);
    t->requests = request_count(t) - before;
    check_stamps(t, t->copy, false);
    handoff_close(t->w, A, t->copy);
}

static void test_copy_of_a_whole_file_shares_its_map(void **state)
{
    (void)state;
    struct trial t = {0};
    run(&t, copy_twice);
    assert_in_range(t.requests, 1, 40);
}

enum {
    THICK_EXTENTS = 36000,
    AWAY_STRIDE = 100
}; // a write for each leaf, more than the margins hold

struct absence {
    struct trial trial; // first
    struct handoff_world after;
    struct receipts records; // as the writer has left them
};

static void write_and_die(void *argument)
{
    struct absence *absence = argument;
    struct trial *t = &absence->trial;
    struct receipts *records = memory_new(sizeof(*records));
    make_disk(t, THICK_EXTENTS, false);
    struct open_file *file = handoff_open(t->w, C, DISK, O_RDWR);
    CHECK(operation_attach_receipts(volume_of(t, C), file, records) == 0);
    for (uint64_t block = 0; block < 2 * THICK_EXTENTS; block += 2 * AWAY_STRIDE)
        write_stamp(t, C, file, block);
    CHECK(operation_settle_file(volume_of(t, C), file) == 0);
    CHECK(records->count >= THICK_EXTENTS / AWAY_STRIDE);
    memcpy(&absence->records, records, sizeof(*records));
    absence->after.disk = sim_disk_clone(t->w->disk, &absence->after.world, NULL);
    absence->after.directory = t->w->directory;
    operation_detach_receipts(volume_of(t, C), file);
    handoff_close(t->w, C, file);
    free(records);
}

static void take_snapshot(struct trial *t, unsigned name)
{
    struct open_file *file = handoff_create(t->w, A, name);
    CHECK(operation_clone(volume_of(t, A), handoff_stat(t->w, A, DISK), file) == 0);
    handoff_close(t->w, A, file);
}

static void fill_volume(struct trial *t)
{
    struct open_file *file = handoff_create(t->w, A, FILLER);
    uint64_t offset = 0;
    for (uint64_t length = 16 << 20; length >= BLOCK_BYTES; length /= 16) {
        while (operation_allocate(volume_of(t, A), file, 0, offset, length) == 0)
            offset += length;
    }
    handoff_close(t->w, A, file);
}

// B has not read the map that A has prepared.
static void snapshot_and_return(void *argument)
{
    struct absence *absence = argument;
    struct trial *t = &absence->trial;
    take_snapshot(t, COPY);
    struct open_file *file = handoff_create(t->w, B, SECOND_COPY);
    uint64_t before = request_count(t);
    CHECK(operation_clone(volume_of(t, B), handoff_stat(t->w, B, DISK), file) == 0);
    t->requests = request_count(t) - before;
    handoff_close(t->w, B, file);
    fill_volume(t);
    t->disk = handoff_open(t->w, A, DISK, O_RDWR);
    t->copy = handoff_open(t->w, A, COPY, O_RDONLY);
    t->result = operation_attach_receipts(volume_of(t, A), t->disk, &absence->records);
    for (uint64_t block = 0; t->result == 0 && block < 2 * THICK_EXTENTS; block += 2 * AWAY_STRIDE)
        CHECK(read_stamp(t, t->disk, block) == block + 1 && read_stamp(t, t->copy, block) == 0);
    operation_detach_receipts(volume_of(t, A), t->disk);
    handoff_close(t->w, A, t->disk);
    handoff_close(t->w, A, t->copy);
}

static void test_snapshot_shares_the_map_of_a_dead_writer(void **state)
{
    (void)state;
    static struct absence absence;
    char output[400];
    struct trial *t = &absence.trial;
    struct handoff_world *after = &absence.after;
    struct scheduler *scheduler = scheduler_new();
    world_init(&after->world, 1, scheduler);
    run(t, write_and_die);
    assert_int_equal(ring2_mount(after->nodes, HANDOFF_NODES, &after->world, after->disk, false),
                     0);
    t->w = after;
    t->block = block_buffer_new(BLOCK_BYTES);
    ring2_run(&after->world, snapshot_and_return, &absence);
    print_message("%llu requests\n", (unsigned long long)t->requests);
    free(t->block);
    assert_int_equal(t->result, 0);
    assert_in_range(t->requests, 1, 60);
    assert_int_equal(ring2_unmount(after->nodes, HANDOFF_NODES), 0);
    world_run(&after->world);
    assert_int_equal(ring2_fsck_run(&after->world, after->disk, output, sizeof(output)), 0);
    sim_disk_free(after->disk);
    world_deinit(&after->world);
    scheduler_free(scheduler);
}

static int run_unit_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fallocate_gives_way),
        cmocka_unit_test(test_copy_of_a_range_gives_way),
        cmocka_unit_test(test_clone_that_copies_its_map_gives_way),
        cmocka_unit_test(test_copy_of_a_whole_file_shares_its_map),
        cmocka_unit_test(test_snapshot_shares_the_map_of_a_dead_writer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

int main(int argc, char **argv)
{
    return unit_hunt_main("long requests", "long_", argc, argv);
}
