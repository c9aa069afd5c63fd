// SPDX-License-Identifier: Apache-2.0
// Clones of many files as of one moment: other work continues meanwhile, times are kept on request,
// a file has one role only, and what a clone does not see costs it little.
#include <errno.h>
#include <linux/falloc.h>
#include <stdio.h>

#include "base/block/block_device.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/cache/cache.h"
#include "fs/operations/clone_group.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"
#include "tests/unit/fs/operation_world.h"

enum { PAIRS = 640 };

static const struct timespec long_ago = {1000000000, 123};

static uint64_t make_numbered(struct operation_world *w, char prefix, size_t number)
{
    struct attributes made;
    char name[32];
    snprintf(name, sizeof(name), "%c%zu", prefix, number);
    assert_int_equal(make_file(w, name, &made), 0);
    return made.inode;
}

static void make_pairs(struct operation_world *w, struct clone_pair *pairs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        pairs[i].from = make_numbered(w, 's', i);
        pairs[count - 1 - i].to = make_numbered(w, 't', i);
    }
}

struct observer {
    struct operation_world *w;
    unsigned turns; // that it got while another coroutine was ready to continue
    bool must_end, has_ended;
};

static void observe(void *argument)
{
    struct observer *observer = argument;
    struct scheduler *scheduler = observer->w->scheduler;
    while (!observer->must_end) {
        if (scheduler_has_ready(scheduler)) {
            observer->turns++;
            coroutine_pause(scheduler);
        } else {
            environment_sleep(observer->w->volume->environment, 100);
        }
    }
    observer->has_ended = true;
}

static void cloning_many(void *argument)
{
    struct operation_world *w = argument;
    struct observer observer = {.w = w};
    struct clone_pair *pairs = calloc(PAIRS, sizeof(*pairs));
    make_pairs(w, pairs, PAIRS);
    assert_int_equal(operation_clone_group(w->volume, pairs, 1), 0); // enables the feature
    // The observer sleeps through a wait for a checkpoint, and simulated time then stands still.
    assert_int_equal(journal_checkpoint(w->volume->journal), 0);
    coroutine_start(w->scheduler, "observer", observe, &observer);
    assert_int_equal(operation_clone_group(w->volume, pairs, PAIRS), 0);
    observer.must_end = true;
    while (!observer.has_ended)
        environment_sleep(w->volume->environment, 100);
    assert_true(observer.turns >= PAIRS / 8);
    free(pairs);
}

static void test_many_files_let_others_run(void **state)
{
    operation_world_run(*state, cloning_many);
}

static void keeping_times(void *argument)
{
    struct operation_world *w = argument;
    struct clone_pair pairs[2] = {{.keeps_times = true}, {.keeps_times = false}};
    struct attributes old = {.stat = {.st_atim = long_ago, .st_mtim = long_ago}}, now;
    make_pairs(w, pairs, 2);
    for (int i = 0; i < 2; i++)
        assert_int_equal(
            operation_set_attributes(w->volume, pairs[i].from, &old, SET_ATIME | SET_MTIME, &now),
            0);
    assert_int_equal(operation_clone_group(w->volume, pairs, 2), 0);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(operation_get_attributes(w->volume, pairs[i].to, &now), 0);
        assert_int_equal(memcmp(&now.stat.st_mtim, &long_ago, sizeof(long_ago)) == 0, i == 0);
        assert_int_equal(memcmp(&now.stat.st_atim, &long_ago, sizeof(long_ago)) == 0, i == 0);
    }
}

static void test_times_are_kept_on_request(void **state)
{
    operation_world_run(*state, keeping_times);
}

static void mixing_roles(void *argument)
{
    struct operation_world *w = argument;
    struct clone_pair pairs[2] = {{0}, {0}};
    make_pairs(w, pairs, 2);
    pairs[1].from = pairs[0].from;
    assert_int_equal(operation_clone_group(w->volume, pairs, 2), 0);
    pairs[1].from = pairs[0].to;
    assert_int_equal(operation_clone_group(w->volume, pairs, 2), -EINVAL);
    pairs[1] = pairs[0];
    assert_int_equal(operation_clone_group(w->volume, pairs, 2), -EINVAL);
}

static void test_target_has_no_second_role(void **state)
{
    operation_world_run(*state, mixing_roles);
}

static void add_extents(struct operation_world *w, struct open_file *disk, uint64_t first,
                        uint64_t end, bool is_written)
{
    uint8_t *data = memset(block_buffer_new(BLOCK_BYTES), 1, BLOCK_BYTES);
    for (uint64_t offset = 2 * first * BLOCK_BYTES; offset < 2 * end * BLOCK_BYTES;
         offset += 2 * BLOCK_BYTES) {
        assert_int_equal(operation_allocate(w->volume, disk, 0, offset, BLOCK_BYTES), 0);
        if (is_written)
            assert_int_equal(operation_write(w->volume, disk, offset, data, BLOCK_BYTES),
                             BLOCK_BYTES);
    }
    free(data);
}

// How many tree nodes are visited to empty a new clone of the disk.
static uint64_t cost_of_emptying(struct operation_world *w, uint64_t disk, size_t number)
{
    struct open_file *clone = open_by_number(w, make_numbered(w, 't', number));
    struct cache_status before, after;
    assert_int_equal(operation_clone(w->volume, disk, clone), 0);
    cache_status_get(w->volume->cache, &before);
    assert_int_equal(operation_allocate(w->volume, clone,
                                        FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 1 << 30),
                     0);
    cache_status_get(w->volume->cache, &after);
    assert_int_equal(operation_release(w->volume, clone), 0);
    return after.hit_count - before.hit_count;
}

// The clone has a hole in the place of the source's unwritten extents (rule 94).
static void emptying_behind_hidden(void *argument)
{
    enum { WRITTEN = 2000, UNWRITTEN = 12000 };
    struct operation_world *w = argument;
    uint64_t number = make_numbered(w, 's', 0);
    struct open_file *disk = open_by_number(w, number);
    add_extents(w, disk, 0, WRITTEN, true);
    uint64_t without = cost_of_emptying(w, number, 0);
    add_extents(w, disk, WRITTEN, WRITTEN + UNWRITTEN, false);
    assert_in_range(cost_of_emptying(w, number, 1), WRITTEN, without * 3 / 2);
    assert_int_equal(operation_release(w->volume, disk), 0);
}

static void test_a_discard_passes_hidden_extents_once(void **state)
{
    operation_world_run(*state, emptying_behind_hidden);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        OPERATION_TEST(test_many_files_let_others_run),
        OPERATION_TEST(test_times_are_kept_on_request),
        OPERATION_TEST(test_target_has_no_second_role),
        OPERATION_TEST(test_a_discard_passes_hidden_extents_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
