// SPDX-License-Identifier: Apache-2.0
// The sample between two readings of counters.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/manage/history/series.h"

static struct reading read_at(uint64_t clock_ms, double cpu, double written)
{
    struct reading reading = {.clock_ms = clock_ms};
    reading_add(&reading, SERIES_CPU, cpu);
    reading_add(&reading, SERIES_MEMORY, 4096);
    reading_add(&reading, SERIES_DISK_WRITE, written);
    return reading;
}

static void expect(struct reading before, struct reading now, const char *expected)
{
    TEXT(line, 200);
    reading_add_sample(&line, 40, &before, &now);
    assert_string_equal(line.bytes, expected);
}

static void rates_need_two_readings(void **state)
{
    (void)state;
    expect((struct reading){0}, read_at(1000, 50, 100), "40:U:4096:U:U:U:U:U\n");
    expect(read_at(1000, 50, 100), read_at(21000, 300, 2100), "40:12.50:4096:U:U:100:U:U\n");
    expect(read_at(1000, 50, 100), read_at(1000, 300, 2100), "40:U:4096:U:U:U:U:U\n");
}

static void a_restart_or_another_disk_is_a_gap(void **state)
{
    struct reading attached = read_at(21000, 50, 100);
    (void)state;
    expect(read_at(1000, 50, 100), read_at(21000, 5, 100), "40:U:4096:U:U:0:U:U\n");
    reading_add(&attached, SERIES_DISK_WRITE, 1e12);
    expect(read_at(1000, 50, 100), attached, "40:0.00:4096:U:U:U:U:U\n");
}

static void a_counter_that_is_read_late_makes_no_spike(void **state)
{
    struct reading late = read_at(21000, 300, 2400);
    (void)state;
    late.late_ms[SERIES_DISK_WRITE] = 3000;
    expect(read_at(1000, 50, 100), late, "40:12.50:4096:U:U:100:U:U\n");
    expect(late, read_at(41000, 550, 4100), "40:12.50:4096:U:U:100:U:U\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rates_need_two_readings),
        cmocka_unit_test(a_restart_or_another_disk_is_a_gap),
        cmocka_unit_test(a_counter_that_is_read_late_makes_no_spike),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
