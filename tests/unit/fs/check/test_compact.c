// SPDX-License-Identifier: Apache-2.0
// The small sets and sums of fs/check/compact, against plain arrays.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/random.h"
#include "fs/check/compact/block_set.h"
#include "fs/check/compact/space_tally.h"
#include "fs/check/compact/subtree_cache.h"

enum { BLOCKS = 200000 };

static void test_range_list(void **state)
{
    static uint8_t plain[BLOCKS];
    struct range_list list = {.page_count = 0};
    struct random random;
    (void)state;
    random_init(&random, 1);
    for (uint32_t start = 1, count; start < BLOCKS - 1000; start += count) {
        count = 1 + (uint32_t)random_below(&random, random_one_in(&random, 8) ? 400 : 8);
        if (random_one_in(&random, 2))
            continue;
        range_list_add(&list, start, start + count);
        memset(plain + start, 1, count);
    }
    for (uint32_t start = 0; start < BLOCKS - 8; start++) {
        uint32_t count = 1 + (uint32_t)random_below(&random, 8);
        assert_int_equal(range_list_overlaps(&list, start, start + count),
                         memchr(plain + start, 1, count) != NULL);
    }
    range_list_deinit(&list);
}

static void test_block_set(void **state)
{
    static bool plain[BLOCKS];
    struct block_set set = {.zone_count = 0};
    struct random random;
    (void)state;
    random_init(&random, 1);
    for (unsigned i = 0; i < BLOCKS; i++) {
        uint64_t index = random_below(&random, BLOCKS);
        assert_int_equal(block_set_has(&set, index * index), plain[index]);
        assert_int_equal(block_set_add(&set, index * index), !plain[index]);
        plain[index] = true;
    }
    block_set_deinit(&set);
}

static void test_full_cache_keeps_inner_nodes(void **state)
{
    enum { NODES = 8000000, FAN_OUT = 100 };
    struct subtree_cache cache = {NULL};
    (void)state;
    for (uint32_t block = 1; block <= NODES; block++)
        subtree_cache_put(&cache, &(struct subtree){.block = block, .level = block % FAN_OUT == 0});
    assert_null(subtree_cache_find(&cache, 1));
    for (uint32_t block = FAN_OUT; block <= NODES; block += FAN_OUT)
        assert_non_null(subtree_cache_find(&cache, block));
    subtree_cache_deinit(&cache);
}

// Of 30 blocks, 10 to 19 have a count of 2.
static bool adds_up(uint32_t second_start, bool is_second_marked)
{
    static const uint8_t key[16] = {1};
    struct space_tally tally = {.key = key};
    space_tally_add_reference(&tally, 10, 10, 2);
    space_tally_add_exclusive(&tally, 0, 10);
    space_tally_add_shared(&tally, 10, 20, 1);
    if (is_second_marked)
        space_tally_add_shared(&tally, second_start, 10, 1);
    else
        space_tally_add_exclusive(&tally, second_start, 10);
    bool result = space_tally_adds_up(&tally, 30);
    space_tally_deinit(&tally);
    return result;
}

static void test_tally(void **state)
{
    (void)state;
    assert_true(adds_up(10, true));
    assert_false(adds_up(11, true));
    assert_false(adds_up(10, false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_range_list),
        cmocka_unit_test(test_block_set),
        cmocka_unit_test(test_full_cache_keeps_inner_nodes),
        cmocka_unit_test(test_tally),
    };
    return cmocka_run_group_tests_name("compact", tests, NULL, NULL);
}
