// SPDX-License-Identifier: Apache-2.0
// Looking never disturbs (rules 140 and 141). LOOK_SEEDS=N runs more histories.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "fs/locks/glimpse/glimpse_frame.h"
#include "fs/looks/look_wire.h"
#include "fs/structures/directory.h"
#include "tests/sim/looks/look_stories.h"

static void run_seeds(const char *(*story)(uint64_t seed))
{
    const char *wanted = getenv("LOOK_SEEDS");
    uint64_t count = wanted != NULL ? strtoull(wanted, NULL, 10) : 12;
    for (uint64_t seed = 1; seed <= count; seed++) {
        const char *failure = story(seed);
        if (failure != NULL)
            fail_msg("seed %llu: %s", (unsigned long long)seed, failure);
    }
}

static void test_a_look_leaves_a_running_disk_its_lock(void **state)
{
    (void)state;
    run_seeds(look_story_running_disk);
}

static void test_a_stalled_node_answers_looks(void **state)
{
    (void)state;
    run_seeds(look_story_stalled_node);
}

static void test_a_look_without_an_answer_takes_the_lock(void **state)
{
    (void)state;
    run_seeds(look_story_evicted_inode);
}

static void test_a_writer_does_not_wait_for_a_stalled_one(void **state)
{
    (void)state;
    run_seeds(look_story_multi_writer);
}

static void test_a_frame_or_entry_that_is_cut_short_is_refused(void **state)
{
    (void)state;
    const struct glimpse_frame frame = {
        .type = GLIMPSE_FRAME_ANSWER, .length = 5, .bytes = "hello"};
    const struct directory_item item = {.inode = 7, .name = "disk.img"};
    uint8_t bytes[LOOK_ENTRY_BYTES_MAX];
    struct glimpse_frame decoded;
    struct directory_item found;
    glimpse_frame_encode(&frame, bytes);
    for (size_t length = 0; length < glimpse_frame_bytes(&frame); length++)
        assert_false(glimpse_frame_decode(bytes, length, &decoded));
    assert_true(glimpse_frame_decode(bytes, glimpse_frame_bytes(&frame), &decoded));
    assert_memory_equal(decoded.bytes, "hello", 5);

    size_t whole = look_entry_encode(&item, bytes, sizeof(bytes));
    for (size_t length = 0; length < whole; length++)
        assert_int_equal(look_entry_decode(bytes, length, &found), 0);
    assert_int_equal(look_entry_decode(bytes, whole, &found), whole);
    assert_string_equal(found.name, "disk.img");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_look_leaves_a_running_disk_its_lock),
        cmocka_unit_test(test_a_stalled_node_answers_looks),
        cmocka_unit_test(test_a_look_without_an_answer_takes_the_lock),
        cmocka_unit_test(test_a_writer_does_not_wait_for_a_stalled_one),
        cmocka_unit_test(test_a_frame_or_entry_that_is_cut_short_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
