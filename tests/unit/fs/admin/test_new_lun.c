// SPDX-License-Identifier: Apache-2.0
// What a node learns of a LUN that is new in the volume counts when it has shown that it was not
// fenced by then (rule 42).
#include <string.h>

#include "base/runtime/coroutine.h"
#include "fs/format/format_change.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"
#include "tests/unit/fs/operation_world.h"

#define SECOND_NS UINT64_C(1000000000)

struct learner {
    struct volume *volume;
    struct geometry now;
    uint64_t since_ns;
    bool is_done;
};

static void learn(void *argument)
{
    struct learner *learner = argument;
    volume_adopt_proved(learner->volume, &learner->now, learner->since_ns);
    learner->is_done = true;
}

static void learning(void *argument)
{
    struct operation_world *w = argument;
    struct environment *environment = &w->node.world_node.environment;
    struct gate *gate = w->volume->gate;
    struct learner learner = {.volume = w->volume,
                              .now = w->volume->geometry,
                              .since_ns = environment_boot_ns(environment)};
    TEXT(why, 256);
    assert_int_equal(geometry_name_lun(&learner.now, 7, &why), 0);
    atomic_store(&gate->lease_until_ns, learner.since_ns + 60 * SECOND_NS);
    atomic_store(&gate->beat_ns, learner.since_ns);
    strcpy(learner.now.label, "named");
    learn(&learner); // it holds nothing yet: no reason to wait
    assert_true(learner.is_done);
    assert_string_equal(w->volume->geometry.label, "named");

    assert_int_equal(geometry_grow(&learner.now, learner.now.block_count + 5000, &why), 0);
    strcpy(learner.now.label, "grown");
    learner.is_done = false;
    coroutine_start(w->scheduler, "learns", learn, &learner);
    environment_sleep(environment, 10 * SECOND_NS);
    assert_false(learner.is_done);
    assert_string_equal(w->volume->geometry.label, "named");
    atomic_store(&gate->beat_ns, learner.since_ns + 1);
    environment_sleep(environment, SECOND_NS);
    assert_true(learner.is_done);
    assert_string_equal(w->volume->geometry.label, "grown");
    atomic_store(&gate->lease_until_ns, UINT64_MAX);
}

static void test_new_lun_waits_for_a_beat(void **state)
{
    operation_world_run(*state, learning);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        OPERATION_TEST(test_new_lun_waits_for_a_beat),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
