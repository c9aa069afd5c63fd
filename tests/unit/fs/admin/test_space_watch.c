// SPDX-License-Identifier: Apache-2.0
// When the log says that free space runs short.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/admin/space_watch.h"

enum { BLOCKS = 100000 };

static unsigned level_of(unsigned percent, unsigned before)
{
    return space_watch_level(BLOCKS, (uint64_t)BLOCKS / 100 * percent, before);
}

static void test_each_threshold_once(void **state)
{
    (void)state;
    assert_int_equal(level_of(100, 0), 0);
    assert_int_equal(level_of(21, 0), 0);
    assert_int_equal(level_of(19, 0), 1);
    assert_int_equal(level_of(9, 1), 2);
    assert_int_equal(level_of(4, 0), 3);
    assert_int_equal(level_of(0, 3), 3);
}

// A volume at the edge does not tell each time that a block comes and goes.
static void test_it_takes_more_to_leave(void **state)
{
    (void)state;
    assert_int_equal(level_of(21, 1), 1);
    assert_int_equal(level_of(23, 1), 0);
    assert_int_equal(level_of(11, 2), 2);
    assert_int_equal(level_of(13, 2), 1);
    assert_int_equal(level_of(50, 3), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_threshold_once),
        cmocka_unit_test(test_it_takes_more_to_leave),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
