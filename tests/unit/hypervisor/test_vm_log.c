// SPDX-License-Identifier: Apache-2.0
// The times in lunvm's log, compared with the C library's calendar, and the text of a line.
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/vm/log/vm_log.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S, TIME_BYTES = 40 };

static void expect_time(time_t seconds, long utc_offset_s, const char *suffix)
{
    const time_t local_s = seconds + utc_offset_s;
    struct tm local;
    char expected[TIME_BYTES];
    TEXT(written, TIME_BYTES);
    size_t length = strftime(expected, sizeof(expected), "%FT%T", gmtime_r(&local_s, &local));
    text_copy(expected + length, sizeof(expected) - length, suffix);
    vm_log_add_time(&written, (struct timespec){seconds, 7999999}, utc_offset_s);
    assert_string_equal(written.bytes, expected);
}

// The range includes 2000, a leap year, and 2100, which is not one.
static void times_match_the_calendar(void **state)
{
    (void)state;
    for (time_t seconds = 900000000; seconds < 4200000000; seconds += (11L * DAY_S) + 3607) {
        expect_time(seconds, 0, ".007+00:00");
        expect_time(seconds, 11L * HOUR_S / 2, ".007+05:30");
        expect_time(seconds, -7L * HOUR_S / 2, ".007-03:30");
    }
}

static void only_our_prefix_is_removed(void **state)
{
    (void)state;
    assert_string_equal(vm_log_text_of("lunvm: text"), "text");
    assert_string_equal(vm_log_text_of("2026-03-01T14:02:11.204+01:00 n1 lunvm: a: b"), "a: b");
    assert_string_equal(vm_log_text_of("lunfs: /vm/lunvm: busy"), "lunfs: /vm/lunvm: busy");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(times_match_the_calendar),
        cmocka_unit_test(only_our_prefix_is_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
