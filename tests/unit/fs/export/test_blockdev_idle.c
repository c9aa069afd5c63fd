// SPDX-License-Identifier: Apache-2.0
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fs/export/blockdev/blockdev_idle.h"

// Looks whenever it is due, and returns when the export ends; 0 if it has not by `until_ms`.
static uint64_t look_until(struct blockdev_idle *idle, bool has_user, uint64_t until_ms)
{
    for (uint64_t now_ms = idle->looked_ms; now_ms < until_ms;) {
        now_ms += (uint64_t)blockdev_idle_next_look(idle, false, now_ms);
        if (blockdev_idle_note(idle, has_user, now_ms))
            return now_ms;
    }
    return 0;
}

static void test_an_unused_export_waits_for_a_slow_start(void **state)
{
    struct blockdev_idle idle = {0};
    (void)state;
    assert_int_equal(look_until(&idle, false, 1000000), 305000);
}

static void test_each_user_restarts_the_wait(void **state)
{
    struct blockdev_idle idle = {0};
    (void)state;
    assert_int_equal(look_until(&idle, true, 1000000), 0);
    assert_int_equal(look_until(&idle, false, 1025000), 0);
    assert_int_equal(look_until(&idle, true, 1030000), 0);
    assert_int_equal(look_until(&idle, false, 2000000), 1065000);
}

static void test_an_owner_looks_rarely_until_its_writer_has_gone(void **state)
{
    struct blockdev_idle idle = {0};
    (void)state;
    blockdev_idle_note(&idle, true, 1000);
    assert_int_equal(blockdev_idle_next_look(&idle, true, 11000), 50000);
    assert_int_equal(blockdev_idle_next_look(&idle, false, 11000), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_unused_export_waits_for_a_slow_start),
        cmocka_unit_test(test_each_user_restarts_the_wait),
        cmocka_unit_test(test_an_owner_looks_rarely_until_its_writer_has_gone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
