// SPDX-License-Identifier: Apache-2.0
// The cluster simulator's model of a value that is derived from another cell (ring3_cell_derive):
// it allows what a crash can leave, and nothing else.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/memory.h"
#include "tests/sim/cluster/workload/ring3_model.h"

enum { OLD = 10, NEW = 20, OTHER = 30 };

// The source held OLD, and the writer has replaced that by NEW without a sync.
struct fixture {
    struct ring3_memories memories;
    struct ring3_memory writer, copier, reader;
    struct ring3_cell source, target;
};

static struct ring3_change *complete_change(struct fixture *f, struct ring3_memory *memory)
{
    struct ring3_change *change = ring3_change_begin(&f->memories, memory, "change");
    ring3_change_end(&f->memories, change);
    return change;
}

static int set_up(void **state)
{
    struct fixture *f = memory_new(sizeof(*f));
    *f = (struct fixture){.source.is_content = true, .target.is_content = true};
    ring3_memories_init(&f->memories);
    ring3_memory_init(&f->writer, &f->memories, 1);
    ring3_memory_init(&f->copier, &f->memories, 2);
    ring3_memory_init(&f->reader, &f->memories, 3);
    ring3_cell_set(&f->memories, &f->source, OLD);
    ring3_cell_change(&f->source, complete_change(f, &f->writer), NEW);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ring3_cell_deinit(&f->source);
    ring3_cell_deinit(&f->target);
    ring3_memories_deinit(&f->memories);
    free(f);
    return 0;
}

static void copy(struct fixture *f, struct ring3_memory *memory)
{
    ring3_cell_derive(&f->target, complete_change(f, memory), &f->source, NULL, 0);
}

static bool sees(struct fixture *f, struct ring3_cell *cell, uint64_t value)
{
    return ring3_cell_seen(&f->memories, cell, &f->reader, ring3_tick_next(&f->memories), value);
}

static void test_copy_has_what_a_live_node_wrote(void **state)
{
    struct fixture *f = *state;
    copy(f, &f->copier);
    ring3_memory_end(&f->writer);
    assert_false(sees(f, &f->target, OLD));
    assert_true(sees(f, &f->target, NEW));
}

static void test_copy_has_what_a_dead_node_synced(void **state)
{
    struct fixture *f = *state;
    ring3_cell_synced(&f->source, &f->writer, ring3_tick_next(&f->memories));
    ring3_memory_end(&f->writer);
    copy(f, &f->copier);
    assert_false(sees(f, &f->target, OLD));
    assert_true(sees(f, &f->target, NEW));
}

static void test_copy_has_what_survived_in_the_source(void **state)
{
    struct fixture *f = *state;
    ring3_memory_end(&f->writer);
    assert_true(sees(f, &f->source, NEW));
    copy(f, &f->copier);
    assert_false(sees(f, &f->target, OLD));
    assert_true(sees(f, &f->target, NEW));
}

static void test_copy_lacks_what_the_source_lost(void **state)
{
    struct fixture *f = *state;
    ring3_memory_end(&f->writer);
    assert_true(sees(f, &f->source, OLD));
    copy(f, &f->copier);
    assert_false(sees(f, &f->target, NEW));
    assert_true(sees(f, &f->target, OLD));
}

static void check_first_look_decides(struct fixture *f, uint64_t seen, uint64_t excluded)
{
    ring3_memory_end(&f->writer);
    copy(f, &f->copier);
    assert_false(ring3_cell_is_certain(&f->target));
    assert_false(sees(f, &f->target, 0));
    assert_false(sees(f, &f->target, OTHER));
    assert_true(sees(f, &f->target, seen));
    assert_true(ring3_cell_is_certain(&f->target));
    assert_false(sees(f, &f->target, excluded));
}

static void test_copy_of_an_uncertain_source_stays_old(void **state)
{
    check_first_look_decides(*state, OLD, NEW);
}

static void test_copy_of_an_uncertain_source_stays_new(void **state)
{
    check_first_look_decides(*state, NEW, OLD);
}

static void test_dead_copier_has_not_missed_its_own_write(void **state)
{
    struct fixture *f = *state;
    ring3_memory_end(&f->writer);
    copy(f, &f->writer);
    assert_false(sees(f, &f->target, OLD));
    assert_true(sees(f, &f->target, 0));
}

static uint64_t add(uint64_t value, uint64_t argument)
{
    return value + argument;
}

static void test_metadata_is_derived_from_its_own_cell(void **state)
{
    struct fixture *f = *state;
    f->source.is_content = false;
    ring3_memory_end(&f->writer);
    ring3_cell_derive(&f->source, complete_change(f, &f->copier), &f->source, add, 1);
    assert_false(sees(f, &f->source, OLD));
    assert_false(sees(f, &f->source, NEW));
    assert_true(sees(f, &f->source, OLD + 1));
    assert_false(sees(f, &f->source, NEW + 1));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_copy_has_what_a_live_node_wrote),
        TEST(test_copy_has_what_a_dead_node_synced),
        TEST(test_copy_has_what_survived_in_the_source),
        TEST(test_copy_lacks_what_the_source_lost),
        TEST(test_copy_of_an_uncertain_source_stays_old),
        TEST(test_copy_of_an_uncertain_source_stays_new),
        TEST(test_dead_copier_has_not_missed_its_own_write),
        TEST(test_metadata_is_derived_from_its_own_cell),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
