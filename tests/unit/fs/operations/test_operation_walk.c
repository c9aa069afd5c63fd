// SPDX-License-Identifier: Apache-2.0
// What reads a whole extent map lets a writer have the inode's lock after each slice.
#include <errno.h>
#include <unistd.h>

#include "base/runtime/environment.h"
#include "fs/data/file_usage.h"
#include "fs/files/live_inode.h"
#include "fs/walks/extent_walk.h"
#include "tests/unit/fs/operation_world.h"

enum { SLICES = 6, EXTENTS = SLICES * EXTENT_WALK_SLICE };

struct writer {
    struct operation_world *w;
    uint64_t inode;
    unsigned turns;
    bool must_end, has_ended;
};

static void take_turns(void *argument)
{
    struct writer *writer = argument;
    while (!writer->must_end) {
        struct inode inode;
        LOCK_SET(set);
        assert_int_equal(
            live_inode_acquire(&inode, &set, writer->w->volume, writer->inode, LOCK_EXCLUSIVE), 0);
        live_inode_release(&inode, &set);
        writer->turns++;
        if (scheduler_has_ready(writer->w->scheduler))
            coroutine_pause(writer->w->scheduler);
        else
            environment_sleep(writer->w->volume->environment, 100);
    }
    writer->has_ended = true;
}

static void expect_turns(struct writer *writer)
{
    assert_true(writer->turns >= SLICES - 1);
    writer->turns = 0;
}

static void expect_next(void *context, const struct extent_report *extent)
{
    uint64_t *count = context;
    assert_int_equal(extent->file_offset, (*count)++ * 2 * BLOCK_BYTES);
}

static void walking(void *argument)
{
    struct operation_world *w = argument;
    struct attributes made;
    struct file_usage usage;
    uint64_t listed = 0;
    assert_int_equal(make_file(w, "disk", &made), 0);
    struct open_file *file = open_by_number(w, made.inode);
    for (uint64_t i = 0; i < EXTENTS; i++)
        assert_int_equal(operation_allocate(w->volume, file, 0, i * 2 * BLOCK_BYTES, BLOCK_BYTES),
                         0);
    struct writer writer = {.w = w, .inode = made.inode};
    coroutine_start(w->scheduler, "writer", take_turns, &writer);

    assert_int_equal(operation_seek(w->volume, file, 0, SEEK_DATA), -ENXIO);
    expect_turns(&writer);
    assert_int_equal(operation_list_extents(w->volume, made.inode, expect_next, &listed), 0);
    assert_int_equal(listed, EXTENTS);
    expect_turns(&writer);
    assert_int_equal(operation_get_usage(w->volume, made.inode, NULL, NULL, &usage), 0);
    assert_in_range(usage.exclusive_blocks, EXTENTS, EXTENTS * 11 / 10);
    expect_turns(&writer);

    writer.must_end = true;
    while (!writer.has_ended)
        environment_sleep(w->volume->environment, 100);
    operation_release(w->volume, file);
}

static void test_writer_has_turns(void **state)
{
    operation_world_run(*state, walking);
}

int main(void)
{
    const struct CMUnitTest tests[] = {OPERATION_TEST(test_writer_has_turns)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
