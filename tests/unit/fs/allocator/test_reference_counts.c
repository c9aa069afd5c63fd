// SPDX-License-Identifier: Apache-2.0
// Blocks with several owners against an array with a count a block: ranges get an owner more or
// lose one at random, in handles of which some are aborted; whoever is the last frees them.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/allocator/allocator.h"
#include "tests/lib/structure_world.h"

enum { BLOCKS = 400, OWNERS_MAX = 5 };

struct subject {
    struct structure_world *world;
    struct random random;
    uint64_t first;          // of the run
    uint64_t counts[BLOCKS]; // owners of each of its blocks; 0: free
};

struct step {
    struct structure_change change; // first
    struct subject *subject;
    struct block_run run;
    uint64_t block, count, done;
    bool is_aborted;
};

static void step_init(struct step *step, struct subject *subject, uint64_t index, uint64_t count)
{
    memset(step, 0, sizeof(*step));
    structure_change_init(&step->change, subject->world, (struct tree_cost){0, 0});
    step->subject = subject;
    step->block = subject->first + index;
    step->count = count;
    allocator_want_free(&step->change.space, step->block);
    allocator_allow_margin(&step->change.space);
    allocator_want_sharing(&step->change.space, 1);
    step->change.change_count = ALLOCATOR_GIVE_UP_CHANGES;
    step->is_aborted = random_one_in(&subject->random, 8);
}

static int share_body(struct structure_change *change, struct journal_handle *handle)
{
    struct step *step = (struct step *)change;
    int result = allocator_share(&change->space, handle, step->block, step->count, &step->done);
    return result == 0 && step->is_aborted ? -ECANCELED : result;
}

static int give_up_body(struct structure_change *change, struct journal_handle *handle)
{
    struct step *step = (struct step *)change;
    int result = allocator_give_up(&change->space, handle, step->block, step->count, &step->done);
    return result == 0 && step->is_aborted ? -ECANCELED : result;
}

// From the front, as file_clone_blocks does it.
static void share(struct subject *subject, uint64_t index, uint64_t count)
{
    while (count > 0) {
        struct step step;
        step_init(&step, subject, index, count);
        step.change.body = share_body;
        int result = structure_change_run(&step.change, subject->world);
        if (result == -ECANCELED)
            return;
        assert_int_equal(result, 0);
        assert_true(step.done > 0 && step.done <= count);
        for (uint64_t i = 0; i < step.done; i++)
            subject->counts[index + i]++;
        index += step.done;
        count -= step.done;
    }
}

// From the end, as file_blocks_remove does it.
static void give_up(struct subject *subject, uint64_t index, uint64_t count)
{
    while (count > 0) {
        struct step step;
        step_init(&step, subject, index, count);
        step.change.body = give_up_body;
        int result = structure_change_run(&step.change, subject->world);
        if (result == -ECANCELED)
            return;
        assert_int_equal(result, 0);
        assert_true(step.done > 0 && step.done <= count);
        for (uint64_t i = 0; i < step.done; i++)
            subject->counts[index + --count]--;
    }
}

// How many blocks from `index` on have the same number of owners, or at least one.
static uint64_t owned_from(const struct subject *subject, uint64_t index, uint64_t least)
{
    uint64_t count = 0;
    while (index + count < BLOCKS && subject->counts[index + count] >= least)
        count++;
    return count;
}

static void check_sole(struct subject *subject, uint64_t index)
{
    uint64_t expected = 0, sole, count = owned_from(subject, index, 1);
    assert_int_equal(journal_sync(subject->world->volume.journal), 0);
    while (expected < count && subject->counts[index + expected] == 1)
        expected++;
    assert_int_equal(
        allocator_count_sole(&subject->world->volume, subject->first + index, count, &sole), 0);
    assert_int_equal(sole, expected);
}

static int allocate_body(struct structure_change *change, struct journal_handle *handle)
{
    struct step *step = (struct step *)change;
    return allocator_allocate(&change->space, handle, 0, BLOCKS, BLOCKS, 1, &step->run);
}

static void allocate(struct subject *subject)
{
    struct step step;
    memset(&step, 0, sizeof(step));
    structure_change_init(&step.change, subject->world, (struct tree_cost){0, 0});
    step.change.body = allocate_body;
    step.change.change_count = 1;
    allocator_want_data(&step.change.space, BLOCKS, BLOCKS);
    assert_int_equal(structure_change_run(&step.change, subject->world), 0);
    subject->first = step.run.start_block;
    for (int i = 0; i < BLOCKS; i++)
        subject->counts[i] = 1;
}

static void step_at_random(struct subject *subject)
{
    uint64_t index = random_below(&subject->random, BLOCKS);
    uint64_t owned = owned_from(subject, index, 1);
    if (owned == 0)
        return;
    uint64_t count =
        1 + random_below(&subject->random,
                         random_one_in(&subject->random, 4) ? owned : (owned < 12 ? owned : 12));
    if (random_one_in(&subject->random, 10))
        check_sole(subject, index);
    bool is_full = false;
    for (uint64_t i = 0; i < count; i++)
        is_full = is_full || subject->counts[index + i] == OWNERS_MAX;
    if (is_full || random_one_in(&subject->random, 3))
        give_up(subject, index, count);
    else
        share(subject, index, count);
}

static void run_history(void *argument)
{
    struct subject *subject = argument;
    struct allocator_summary before, after;
    assert_int_equal(journal_sync(subject->world->volume.journal), 0);
    allocator_summary_get(&subject->world->volume, &before);
    allocate(subject);
    for (int i = 0; i < 3000; i++) {
        step_at_random(subject);
        if (i % 50 == 0)
            assert_int_equal(journal_sync(subject->world->volume.journal), 0);
    }
    for (uint64_t i = 0; i < BLOCKS;) {
        uint64_t owned = owned_from(subject, i, 1);
        if (owned > 0)
            give_up(subject, i, owned);
        else
            i++;
    }
    assert_int_equal(journal_sync(subject->world->volume.journal), 0);
    subject->world->now_ns += 2000000000; // the summary is looked up anew
    allocator_summary_get(&subject->world->volume, &after);
    // The trees' nodes and the reserves may differ by a few blocks.
    assert_true(llabs((int64_t)(after.free_block_count - before.free_block_count)) <= 64);
}

static void random_histories(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        static struct structure_world world;
        static struct subject subject;
        memset(&subject, 0, sizeof(subject));
        structure_world_open(&world, &(struct structure_options){.seed = seed});
        subject.world = &world;
        random_init(&subject.random, seed);
        structure_world_run(&world, run_history, &subject);
        structure_world_close(&world);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_histories)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
