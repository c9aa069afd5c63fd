// SPDX-License-Identifier: Apache-2.0
// LUNs leave one after the other, in any order and for any blocks: each block that is not set aside
// keeps a place of its own on one that stays.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/block/block_device.h"
#include "base/block/lun_map.h"
#include "base/random.h"

enum { LUNS = 6, LUN_BLOCKS = 40, BLOCKS = LUNS * LUN_BLOCKS };

struct model {
    struct random random;
    struct lun_tables tables;
    bool is_aside[BLOCKS];
};

// Block 0 is nobody's to take.
static struct lun_piece take(struct model *model, uint64_t most)
{
    struct lun_piece piece = {0};
    while (piece.aside == 0 || model->is_aside[piece.aside])
        piece.aside = random_below(&model->random, BLOCKS);
    most = 1 + random_below(&model->random, most);
    piece.place = lun_tables_resolve(&model->tables, piece.aside, &most);
    do {
        model->is_aside[piece.aside + piece.count++] = true;
    } while (piece.count < most && (piece.place + piece.count) % LUN_BLOCKS != 0 &&
             !model->is_aside[piece.aside + piece.count]);
    return piece;
}

static void remove_one(struct model *model)
{
    struct lun_piece taken[LUN_BLOCKS];
    uint64_t lun = 0;
    size_t count = 0;
    while (lun == 0 || model->tables.of[lun] != NULL)
        lun = random_below(&model->random, LUNS);
    for (uint64_t missing = LUN_BLOCKS; missing > 0; missing -= taken[count++].count)
        taken[count] = take(model, missing);
    model->tables.of[lun] = lun_table_lay_out(lun * LUN_BLOCKS, LUN_BLOCKS, taken, count);
    assert_true(lun_table_finish(model->tables.of[lun]));
}

// A descriptor is its LUN's number.
static void make_map(struct lun_map *map, const struct lun_tables *tables)
{
    lun_map_init(map, 0);
    for (uint32_t lun = 1; lun < LUNS; lun++) {
        lun_map_add(map, (uint64_t)lun * LUN_BLOCKS * BLOCK_BYTES, 0,
                    tables->of[lun] != NULL ? -1 : (int)lun);
        if (tables->of[lun] != NULL)
            lun_map_set_table(map, lun, tables->of[lun]);
    }
}

static void check_run(const struct lun_map *map, const struct lun_tables *tables, uint64_t block)
{
    uint64_t on_lun, run = (BLOCKS - block) * BLOCK_BYTES - 512, one = 1;
    int lun = lun_map_find(map, block * BLOCK_BYTES + 512, &on_lun, &run);
    assert_true(lun >= 0 && on_lun % BLOCK_BYTES == 512 && (on_lun + run) % BLOCK_BYTES == 0);
    for (uint64_t i = 0; i <= run / BLOCK_BYTES; i++)
        assert_int_equal(lun_tables_resolve(tables, block + i, &one),
                         (uint64_t)lun * LUN_BLOCKS + on_lun / BLOCK_BYTES + i);
}

static void check(const struct model *model)
{
    bool is_used[BLOCKS] = {false}, is_aside;
    struct lun_map map;
    make_map(&map, &model->tables);
    for (uint64_t block = 1, one = 1; block < BLOCKS; block++) {
        uint64_t run = lun_tables_aside_run(&model->tables, block, BLOCKS - block, &is_aside);
        for (uint64_t i = 0; i < run; i++)
            assert_int_equal(is_aside, model->is_aside[block + i]);
        if (is_aside)
            continue;
        uint64_t place = lun_tables_resolve(&model->tables, block, &one);
        assert_false(is_used[place]);
        is_used[place] = true;
        check_run(&map, &model->tables, block);
    }
}

static void test_each_block_keeps_a_place(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 300; seed++) {
        struct model model = {0};
        random_init(&model.random, seed);
        for (unsigned left = 1; left < LUNS; left++) {
            remove_one(&model);
            check(&model);
            assert_int_equal(lun_tables_aside_count(&model.tables), left * LUN_BLOCKS);
        }
        lun_tables_deinit(&model.tables);
    }
}

static void test_tables_in_a_circle_lead_nowhere(void **state)
{
    struct lun_tables tables = {0};
    struct lun_map map;
    uint64_t on_lun, run = 1;
    (void)state;
    for (uint64_t lun = 1; lun <= 2; lun++) {
        struct lun_piece other = {.count = LUN_BLOCKS, .place = (3 - lun) * LUN_BLOCKS};
        tables.of[lun] = lun_table_lay_out(lun * LUN_BLOCKS, LUN_BLOCKS, &other, 1);
        assert_true(lun_table_finish(tables.of[lun]));
    }
    make_map(&map, &tables);
    assert_int_equal(lun_tables_resolve(&tables, LUN_BLOCKS, &run), 0);
    assert_int_equal(lun_map_find(&map, (uint64_t)LUN_BLOCKS * BLOCK_BYTES, &on_lun, &run), -1);
    lun_tables_deinit(&tables);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_block_keeps_a_place),
        cmocka_unit_test(test_tables_in_a_circle_lead_nowhere),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
