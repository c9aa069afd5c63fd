// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/block/io_meter.h"

enum { FIRST = 5, SECOND = 6, SECOND_START = 1 << 20, THREADS = 4, REQUESTS = 100000 };

struct two_luns {
    struct lun_map map;
    struct lun_meters meters;
};

static void two_luns_init(struct two_luns *luns)
{
    luns->meters = (struct lun_meters){0};
    lun_map_init(&luns->map, FIRST);
    lun_map_add(&luns->map, SECOND_START, 0, SECOND);
    luns->map.meters = &luns->meters;
}

static void a_bound_belongs_to_the_bucket_below(void **state)
{
    (void)state;
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
        struct histogram histogram = {0};
        histogram_record(&histogram, histogram_bounds_ns[i]);
        histogram_record(&histogram, histogram_bounds_ns[i] + 1);
        assert_int_equal(histogram.buckets[i], 1);
        assert_int_equal(histogram.buckets[i + 1], 1);
        assert_int_equal(histogram.sum_ns, 2 * histogram_bounds_ns[i] + 1);
    }
    struct histogram extremes = {0};
    histogram_record(&extremes, 0);
    histogram_record(&extremes, UINT64_MAX);
    assert_int_equal(extremes.buckets[0], 1);
    assert_int_equal(extremes.buckets[HISTOGRAM_BOUNDS], 1);
}

static void a_range_is_counted_on_each_of_its_luns(void **state)
{
    struct two_luns luns;
    struct io_meter first = {0}, second = {0};
    (void)state;
    two_luns_init(&luns);
    lun_meter_record_range(lun_meter_new(&luns.map), IO_WRITE, SECOND_START - 4096, 12288,
                           io_meter_now_ns(), 0);
    lun_meters_sum(&luns.meters, 0, &first);
    lun_meters_sum(&luns.meters, 1, &second);
    assert_int_equal(first.of[IO_WRITE].bytes, 4096);
    assert_int_equal(second.of[IO_WRITE].bytes, 8192);
    assert_int_equal(histogram_count(&second.of[IO_WRITE].latency), 1);
    assert_int_equal(histogram_count(&second.of[IO_READ].latency), 0);
    lun_meters_deinit(&luns.meters);
}

static void a_failure_is_an_error_and_a_refusal_is_nothing(void **state)
{
    struct two_luns luns;
    struct io_meter total = {0};
    (void)state;
    two_luns_init(&luns);
    struct lun_meter *meter = lun_meter_new(&luns.map);
    lun_meter_record(meter, FIRST, IO_READ, 4096, 1000, -EIO);
    lun_meter_record(meter, FIRST, IO_READ, 4096, 1000, -EAGAIN);
    lun_meter_record(meter, SECOND + 1, IO_READ, 4096, 1000, 0);
    lun_meters_sum(&luns.meters, 0, &total);
    lun_meters_sum(&luns.meters, 1, &total);
    assert_int_equal(total.errors, 1);
    assert_int_equal(total.of[IO_READ].bytes, 0);
    assert_int_equal(histogram_count(&total.of[IO_READ].latency), 1);
    lun_meters_deinit(&luns.meters);
}

static void *count_requests(void *argument)
{
    struct lun_meter *meter = lun_meter_new(argument);
    for (uint64_t i = 0; i < REQUESTS; i++)
        lun_meter_record(meter, SECOND, IO_READ, 512, i * 100, 0);
    return NULL;
}

static void threads_lose_no_count(void **state)
{
    struct two_luns luns;
    struct io_meter early = {0}, total = {0};
    pthread_t threads[THREADS];
    (void)state;
    two_luns_init(&luns);
    for (unsigned i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, count_requests, &luns.map), 0);
    lun_meters_sum(&luns.meters, 1, &early);
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    lun_meters_sum(&luns.meters, 1, &total);
    assert_true(early.of[IO_READ].bytes <= total.of[IO_READ].bytes);
    assert_int_equal(total.of[IO_READ].bytes, 512ULL * THREADS * REQUESTS);
    assert_int_equal(histogram_count(&total.of[IO_READ].latency), THREADS * REQUESTS);
    lun_meters_deinit(&luns.meters);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_bound_belongs_to_the_bucket_below),
        cmocka_unit_test(a_range_is_counted_on_each_of_its_luns),
        cmocka_unit_test(a_failure_is_an_error_and_a_refusal_is_nothing),
        cmocka_unit_test(threads_lose_no_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
