// SPDX-License-Identifier: Apache-2.0
// What the daemon acknowledges from memory (rules 152 to 154). A writer appends, zeroes, punches
// and truncates while its worker is killed at any write to the LUN, and each next worker must have
// all that was acknowledged. SEEDS in the environment sets the number of runs.
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/block/read_cache.h"
#include "base/memory.h"
#include "base/random.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/operations/resume.h"
#include "fs/volume/volume.h"
#include "tests/sim/mutation/unit_hunt.h"
#include "tests/unit/fs/operation_world.h"

enum { MIB = 1 << 20, FILE_BYTES_MAX = 8 * MIB, WORKERS = 8, STEPS_MAX = 24, SEEDS_DEFAULT = 40 };

enum kind { NOTHING, WRITE, ZERO, PUNCH, TRUNCATE, SNAPSHOT, SYNC, REOPEN };

struct request {
    enum kind kind;
    uint64_t offset, length;
    uint8_t fill;
    bool holds;
};

struct run {
    struct operation_world *w;
    uint64_t seed, inode, snapshot;
    struct random random;
    struct open_file *file;
    struct request request; // that is not answered yet
    uint64_t size;
    uint8_t *content, *buffer;
    unsigned writes_left; // until the kill; 0: it comes between two requests
    bool is_killed;
    struct receipts receipts;
    // The memory as the kill has left it.
    struct receipts left_receipts;
    struct held_buffer *left_buffer;
};

#define EXPECT(run, condition) ((condition) ? (void)0 : report_failure(run, #condition, __LINE__))

static void report_failure(const struct run *run, const char *condition, int line)
{
    fail_msg("seed %llu, line %d: %s", (unsigned long long)run->seed, line, condition);
}

static uint64_t draw(struct run *run, uint64_t below)
{
    return random_below(&run->random, below);
}

// --- requests ------------------------------------------------------------------------------------

static struct request draw_append(struct run *run)
{
    static const uint64_t lengths_max[] = {100, 5000, 70000, MIB};
    struct request append = {WRITE, run->size, 1 + draw(run, lengths_max[draw(run, 4)]),
                             (uint8_t)(1 + draw(run, 255)), draw(run, 8) != 0};
    if (draw(run, 3) == 0)
        append.length = MIN(roundup(run->size + append.length, BLOCK_BYTES) - run->size, MIB);
    if (draw(run, 10) == 0)
        append.offset += draw(run, 3 * BLOCK_BYTES);
    return append;
}

// Mostly near the end, where the other requests were.
static struct request draw_request(struct run *run)
{
    const uint64_t near = run->size - draw(run, MIN(run->size, 8 * BLOCK_BYTES) + 1);
    const uint64_t block = near / BLOCK_BYTES * BLOCK_BYTES;
    const uint64_t blocks = (1 + draw(run, 4)) * BLOCK_BYTES, choice = draw(run, 24);
    if (run->size > FILE_BYTES_MAX - 2 * MIB || choice == 0)
        return (struct request){.kind = TRUNCATE, .offset = draw(run, run->size + 1)};
    if (choice < 4)
        return (struct request){.kind = PUNCH, .offset = block, .length = blocks};
    if (choice < 8)
        return (struct request){.kind = ZERO,
                                .offset = choice == 4 ? block : roundup(run->size, BLOCK_BYTES),
                                .length = blocks};
    if (choice < 12)
        return (struct request){WRITE, choice == 8 ? near : block, blocks,
                                (uint8_t)(1 + draw(run, 255)), true};
    if (choice == 12)
        return (struct request){.kind = draw(run, 2) == 0 ? SNAPSHOT : SYNC};
    return choice < 15 ? (struct request){.kind = REOPEN} : draw_append(run);
}

static int take_snapshot(const struct run *run)
{
    struct open_file *snapshot;
    int result = operation_open(run->w->volume, run->snapshot, O_RDWR, &snapshot);
    if (result != 0)
        return result;
    result = operation_clone(run->w->volume, run->inode, snapshot);
    operation_release(run->w->volume, snapshot);
    return result;
}

// The flag of rule 76 goes with the last close.
static int reopen(struct run *run)
{
    struct volume *volume = run->w->volume;
    operation_detach_receipts(volume, run->file);
    operation_release(volume, run->file);
    run->file = NULL;
    int result = operation_open(volume, run->inode, O_RDWR, &run->file);
    return result != 0 ? result : operation_attach_receipts(volume, run->file, &run->receipts);
}

static int send_request(struct run *run)
{
    const struct request *r = &run->request;
    struct volume *volume = run->w->volume;
    struct attributes sized = {.stat = {.st_size = (off_t)r->offset}};
    switch (r->kind) {
    case WRITE:
        memset(run->buffer, r->fill, r->length);
        run->file->holds_appends = r->holds;
        run->file->writes_whole = true;
        return (int)MIN(operation_write(volume, run->file, r->offset, run->buffer, r->length), 0);
    case ZERO:
        return operation_allocate(volume, run->file, FALLOC_FL_ZERO_RANGE, r->offset, r->length);
    case PUNCH:
        return operation_allocate(volume, run->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                  r->offset, r->length);
    case TRUNCATE:
        return operation_set_attributes(volume, run->inode, &sized, SET_SIZE, &sized);
    case SNAPSHOT:
        return take_snapshot(run);
    case SYNC:
        return operation_sync_file(volume, run->file, true);
    case REOPEN:
        return reopen(run);
    case NOTHING:
        break;
    }
    return 0;
}

static void acknowledge(struct run *run)
{
    const struct request *r = &run->request;
    if (r->kind == TRUNCATE) {
        memset(run->content + r->offset, 0, run->size - r->offset);
        run->size = r->offset;
    }
    memset(run->content + r->offset, r->fill, r->length);
    if (r->kind == WRITE || r->kind == ZERO)
        run->size = MAX(run->size, r->offset + r->length);
    run->request = (struct request){.kind = NOTHING};
}

static void compare_from(struct run *run, uint64_t offset)
{
    ssize_t got = operation_read(run->w->volume, run->file, offset, run->buffer, FILE_BYTES_MAX);
    EXPECT(run, run->is_killed || got == (ssize_t)(run->size - offset));
    EXPECT(run, run->is_killed || memcmp(run->buffer, run->content + offset, (size_t)got) == 0);
}

// --- workers -------------------------------------------------------------------------------------

static void kill_worker(struct run *run)
{
    run->is_killed = true;
    memcpy(&run->left_receipts, &run->receipts, sizeof(run->receipts));
    memcpy(run->left_buffer, run->w->node.held_pool.buffers, sizeof(*run->left_buffer));
    sim_disk_stop(run->w->node.path);
}

static void count_write(void *context, const struct sim_disk_write *)
{
    struct run *run = context;
    if (!run->is_killed && run->writes_left > 0 && --run->writes_left == 0)
        kill_worker(run);
}

// The first request is the one that the last worker did not answer.
static void serve(void *argument)
{
    struct run *run = argument;
    struct volume *volume = run->w->volume;
    run->file = open_by_number(run->w, run->inode);
    run->writes_left = draw(run, 2) == 0 ? 0 : 1 + (unsigned)draw(run, 40);
    int result = operation_attach_receipts(volume, run->file, &run->receipts);
    if (!run->is_killed)
        held_pool_forget_earlier(volume->held_pool);
    for (uint64_t step = 0, count = 2 + draw(run, STEPS_MAX); step < count; step++) {
        if (step > 0)
            run->request = draw_request(run);
        if (result == 0)
            result = send_request(run);
        if (!run->is_killed && draw(run, 40) == 0)
            kill_worker(run);
        if (result == 0)
            result = operation_settle_file(volume, run->file);
        if (run->is_killed)
            return;
        EXPECT(run, result == 0);
        acknowledge(run);
        compare_from(run, step == 0 ? 0 : run->size - MIN(run->size, 12 * BLOCK_BYTES + 7));
    }
    if (!run->is_killed)
        kill_worker(run);
}

static void close_file(void *argument)
{
    struct run *run = argument;
    if (run->file == NULL)
        return;
    operation_detach_receipts(run->w->volume, run->file);
    operation_release(run->w->volume, run->file);
}

static void replace_worker(struct run *run)
{
    struct operation_world *w = run->w;
    w->node.spares_disk = true;
    ring2_crash(&w->node, close_file, run);
    EXPECT(run, ring2_mount(&w->node, 1, &w->world, w->disk, false) == 0);
    w->volume = w->node.volume;
    memcpy(&run->receipts, &run->left_receipts, sizeof(run->receipts));
    memcpy(w->node.held_pool.buffers, run->left_buffer, sizeof(*run->left_buffer));
    run->writes_left = 0;
    run->is_killed = false;
}

static void make_files(void *argument)
{
    struct run *run = argument;
    struct attributes made;
    EXPECT(run, make_file(run->w, "snapshot", &made) == 0);
    run->snapshot = made.inode;
    EXPECT(run, make_file(run->w, "file", &made) == 0);
    run->inode = made.inode;
    EXPECT(run, operation_sync_volume(run->w->volume) == 0);
}

static struct run *run_new(void **state, uint64_t seed)
{
    struct run *run = memory_new(sizeof(*run));
    operation_world_setup(state);
    run->w = *state;
    run->seed = seed;
    run->content = memory_new(FILE_BYTES_MAX);
    run->buffer = block_buffer_new_unfilled(FILE_BYTES_MAX + 2 * BLOCK_BYTES);
    run->left_buffer = block_buffer_new_unfilled(sizeof(*run->left_buffer));
    random_init(&run->random, seed);
    ring2_run(&run->w->world, make_files, run);
    return run;
}

static void run_free(void **state, struct run *run)
{
    operation_world_teardown(state);
    free(run->left_buffer);
    free(run->buffer);
    free(run->content);
    free(run);
}

static void test_all_that_is_acknowledged_outlives_the_worker(void **state)
{
    const char *wish = getenv("SEEDS");
    const uint64_t seeds = wish != NULL ? strtoull(wish, NULL, 10) : SEEDS_DEFAULT;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        struct run *run = run_new(state, seed);
        sim_disk_set_hook(run->w->disk, count_write, run);
        for (unsigned worker = 0; worker < WORKERS; worker++) {
            run->w->volume->options.shares_small_maps = seed % 2 == 0;
            ring2_run(&run->w->world, serve, run);
            replace_worker(run);
        }
        run_free(state, run);
    }
}

// --- a store that fails --------------------------------------------------------------------------

static void note_place(void *context, const struct extent_report *extent)
{
    *(uint64_t *)context = extent->volume_offset - extent->file_offset;
}

static void append_block(struct run *run, uint8_t fill)
{
    run->request = (struct request){WRITE, run->size, BLOCK_BYTES, fill, true};
    EXPECT(run, send_request(run) == 0);
    acknowledge(run);
}

static void have_an_append_refused(struct run *run)
{
    struct volume *volume = run->w->volume;
    uint64_t place = 0;
    run->file = open_by_number(run->w, run->inode);
    append_block(run, 'a');
    append_block(run, 'b');
    EXPECT(run, operation_list_extents(volume, run->inode, note_place, &place) == 0);
    place += run->size;
    sim_disk_set_fault(run->w->node.path,
                       &(struct sim_disk_fault){1u << BLOCK_WRITE, place, place + 1, 1, -ENODATA});
    append_block(run, 'c');
    EXPECT(run, operation_commit_file(volume, run->file) == 0 &&
                    volume_lost_writes(volume)->is_unreported);
}

static void lose_an_append_and_reopen(void *argument)
{
    struct run *run = argument;
    struct volume *volume = run->w->volume;
    have_an_append_refused(run);
    operation_release(volume, run->file);
    run->file = open_by_number(run->w, run->inode);
    EXPECT(run, operation_sync_file(volume, run->file, true) == -EIO);
    EXPECT(run, operation_sync_file(volume, run->file, true) == 0);
    EXPECT(run, operation_release(volume, run->file) == 0 && run->w->node.log.error_count == 1);
    run->w->node.log.error_count = 0;
}

static void lose_an_append(void *argument)
{
    struct run *run = argument;
    struct volume *volume = run->w->volume;
    have_an_append_refused(run);
    EXPECT(run, operation_sync_file(volume, run->file, true) == -ENODATA);
    EXPECT(run, operation_sync_file(volume, run->file, true) == 0);
    memset(run->content + run->size - BLOCK_BYTES, 0, BLOCK_BYTES);
    compare_from(run, 0);
    append_block(run, 'd');
    EXPECT(run, run->file->inode->held == NULL); // so a further error would reach the writer
    EXPECT(run, operation_release(volume, run->file) == 0 && run->w->node.log.error_count == 1);
    run->w->node.log.error_count = 0;
}

static void test_an_append_that_the_lun_refuses_fails_the_next_fsync(void **state)
{
    struct run *run = run_new(state, 1);
    ring2_run(&run->w->world, lose_an_append, run);
    run_free(state, run);
    run = run_new(state, 1);
    ring2_run(&run->w->world, lose_an_append_and_reopen, run);
    run_free(state, run);
}

// --- a time that is set after an append ----------------------------------------------------------

static void append_and_set_time(void *argument)
{
    struct run *run = argument;
    struct volume *volume = run->w->volume;
    struct attributes old = {.stat = {.st_mtim = {.tv_sec = 1}}};
    run->file = open_by_number(run->w, run->inode);
    EXPECT(run, operation_attach_receipts(volume, run->file, &run->receipts) == 0);
    for (unsigned count = 0; count < 4; count++) {
        append_block(run, 'a');
        EXPECT(run, operation_settle_file(volume, run->file) == 0);
    }
    EXPECT(run, operation_set_attributes(volume, run->inode, &old, SET_MTIME, &old) == 0);
    EXPECT(run, operation_sync_closed_files(volume) == 0);
    kill_worker(run);
}

static void expect_the_time(void *argument)
{
    struct run *run = argument;
    struct attributes found;
    run->file = open_by_number(run->w, run->inode);
    EXPECT(run, operation_attach_receipts(run->w->volume, run->file, &run->receipts) == 0);
    compare_from(run, 0);
    close_file(run);
    EXPECT(run, operation_get_attributes(run->w->volume, run->inode, &found) == 0);
    EXPECT(run, found.stat.st_mtim.tv_sec == 1);
}

static void test_a_time_that_was_set_outlives_the_worker(void **state)
{
    struct run *run = run_new(state, 1);
    ring2_run(&run->w->world, append_and_set_time, run);
    replace_worker(run);
    ring2_run(&run->w->world, expect_the_time, run);
    run_free(state, run);
}

// --- reads ---------------------------------------------------------------------------------------

static void test_the_read_cache_keeps_nothing_stale(void **)
{
    enum { TAG = 5, BLOCK = 1000 };
    static uint8_t read[2 * BLOCK_BYTES], found[BLOCK_BYTES];
    struct read_cache *cache = read_cache_new(MIB);
    memset(read + BLOCK_BYTES, 'b', BLOCK_BYTES);
    const uint64_t overlapped = read_cache_expect(cache, BLOCK, 2);
    read_cache_forget(cache, (uint64_t)BLOCK * BLOCK_BYTES + 512, 512);
    read_cache_fill(cache, overlapped, TAG, BLOCK, 2, read);
    assert_false(read_cache_find(cache, TAG, BLOCK, found));
    assert_false(read_cache_find(cache, TAG + 1, BLOCK + 1, found));
    assert_true(read_cache_find(cache, TAG, BLOCK + 1, found));
    assert_memory_equal(found, read + BLOCK_BYTES, BLOCK_BYTES);

    const uint64_t later = read_cache_expect(cache, BLOCK, 1);
    read_cache_fill(cache, overlapped, TAG, BLOCK, 1, read);
    assert_false(read_cache_find(cache, TAG, BLOCK, found));
    read_cache_fill(cache, later, TAG, BLOCK, 1, read);
    assert_true(read_cache_find(cache, TAG, BLOCK, found));
    read_cache_forget(cache, 0, (uint64_t)1 << 40); // a discard of more than the cache holds
    assert_false(read_cache_find(cache, TAG, BLOCK, found));
    assert_false(read_cache_find(cache, TAG, BLOCK + 1, found));
    read_cache_free(cache);
}

static int run_unit_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_read_cache_keeps_nothing_stale),
        cmocka_unit_test(test_an_append_that_the_lun_refuses_fails_the_next_fsync),
        cmocka_unit_test(test_a_time_that_was_set_outlives_the_worker),
        cmocka_unit_test(test_all_that_is_acknowledged_outlives_the_worker),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

int main(int argc, char **argv)
{
    return unit_hunt_main("what is kept in memory", "memory_", argc, argv);
}
