// SPDX-License-Identifier: Apache-2.0
// The stored graphs of a VM or host: what each period keeps, and a file that is damaged.
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/history/archive.h"
#include "hypervisor/manage/history/series.h"

enum { DAY_S = 86400, AGE_MAX = 380, LINES_BYTES = 32 << 10, FILE_BYTES_MAX = 100 << 10 };

static const uint64_t noon_s = (uint64_t)20000 * DAY_S + DAY_S / 2;

// archive.c has its copies in /run.
static int own_run(void **state)
{
    (void)state;
    return unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
           mount("lunfs-test", "/run", "tmpfs", 0, NULL) != 0;
}

static bool has_sample(uint64_t age)
{
    return age >= 1 && age <= AGE_MAX && (age < 100 || age >= 200);
}

// At each noon, with the age in days as the CPU load. A sample alone says nothing about the time
// before it, so there are two.
static void store_days(int stored, unsigned oldest, unsigned newest)
{
    TEXT(lines, LINES_BYTES);
    TEXT(why, 256);
    for (uint64_t age = oldest; age >= newest; age--) {
        const unsigned long long at_s = noon_s - age * DAY_S, load = age;
        if (has_sample(age))
            text_add(&lines, "%llu:%llu:1:1:1:1:1:1\n%llu:%llu:1:1:1:1:1:1\n",
                     at_s - SAMPLE_INTERVAL_S, load, at_s, load);
    }
    assert_false(lines.truncated);
    CLEANUP_CLOSE int archive = archive_load(stored, lines.bytes, &why);
    assert_string_equal(why.bytes, "");
    assert_true(archive_store(archive, stored));
}

// Each step has the load of its noon, or is a gap. Returns the number of the former.
static unsigned count_days(int stored, const char *period, size_t steps)
{
    char no_lines[] = "";
    unsigned count = 0;
    TEXT(why, 256);
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    CLEANUP_CLOSE int archive = archive_load(stored, no_lines, &why);
    assert_true(archive_fetch(archive, period_find(period), noon_s + 100, result, &why));
    struct json_object *times = json_object_object_get(result, "times");
    struct json_object *loads = json_object_object_get(result, series_names[SERIES_CPU]);
    assert_int_equal(json_length(times), steps);
    assert_int_equal(json_length(loads), steps);
    for (size_t i = 0; i < steps; i++) {
        uint64_t before_s = noon_s - json_object_get_uint64(json_object_array_get_idx(times, i));
        struct json_object *load = json_object_array_get_idx(loads, i);
        assert_int_equal(load != NULL, before_s % DAY_S == 0 && has_sample(before_s / DAY_S));
        if (load != NULL)
            assert_float_equal(json_object_get_double(load), (double)before_s / DAY_S, 0.001);
        count += load != NULL;
    }
    return count;
}

static void expect_a_year(int stored)
{
    assert_int_equal(count_days(stored, "year", 730), 364 - 100);
    assert_int_equal(count_days(stored, "week", 336), 6);
    assert_in_range(lseek(stored, 0, SEEK_END), 1, FILE_BYTES_MAX);
}

static void a_year_fits_into_a_file_of_fixed_size_with_its_gaps(void **state)
{
    CLEANUP_CLOSE int stored = memfd_create("stored", 0);
    (void)state;
    store_days(stored, AGE_MAX, 300);
    const off_t size = lseek(stored, 0, SEEK_END);
    store_days(stored, 310, 1); // some come twice
    assert_int_equal(lseek(stored, 0, SEEK_END), size);
    expect_a_year(stored);
}

static void a_damaged_file_starts_again(void **state)
{
    CLEANUP_CLOSE int stored = memfd_create("stored", 0);
    (void)state;
    store_days(stored, 1, 1);
    const off_t size = lseek(stored, 0, SEEK_END), sizes[] = {8, size, 2 * size};
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        assert_int_equal(ftruncate(stored, sizes[i]), 0);
        assert_int_equal(pwrite(stored, "damaged\n", 8, 0), 8);
        store_days(stored, AGE_MAX, 1);
        expect_a_year(stored);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_year_fits_into_a_file_of_fixed_size_with_its_gaps),
        cmocka_unit_test(a_damaged_file_starts_again),
    };
    return cmocka_run_group_tests(tests, own_run, NULL);
}
