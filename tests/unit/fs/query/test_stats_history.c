// SPDX-License-Identifier: Apache-2.0
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <json-c/json.h>

#include "fs/query/latency.h"
#include "fs/query/stats_history.h"

static void test_percentile(void **state)
{
    static const uint64_t bounds[] = {100, 200, 1000};
    (void)state;
    assert_int_equal(latency_p99_us(bounds, 3, (const uint64_t[]){0, 0, 0, 0}), 0);
    assert_in_range(latency_p99_us(bounds, 3, (const uint64_t[]){0, 50, 0, 0}), 198, 199);
    assert_in_range(latency_p99_us(bounds, 3, (const uint64_t[]){980, 0, 20, 0}), 599, 600);
    assert_int_equal(latency_p99_us(bounds, 3, (const uint64_t[]){1, 0, 0, 9}), 1000);
}

static void step(struct stats_history *history, struct history_counters *now)
{
    now->clock_ms += HISTORY_STEP_MS;
    now->time_ms += HISTORY_STEP_MS;
    stats_history_add(history, now);
}

static uint64_t number_at(struct json_object *array, size_t index)
{
    return json_object_get_uint64(json_object_array_get_idx(array, index));
}

static void test_the_last_hour_is_kept_in_order(void **state)
{
    struct stats_history history = {0};
    struct history_counters now = {.has_lun = {[2] = true}};
    (void)state;
    for (uint64_t i = 1; i <= 1000; i++) {
        now.lock_waits += i;
        io_meter_record(&now.luns[2], IO_WRITE, i, 7000, false);
        step(&history, &now);
    }
    char *text = stats_history_to_text(&history);
    struct json_object *samples = json_tokener_parse(text);
    assert_int_equal(json_object_array_length(samples), 360);
    for (size_t i = 0; i < 360; i++) {
        struct json_object *sample = json_object_array_get_idx(samples, i);
        struct json_object *lun = json_object_array_get_idx(sample, 4);
        struct json_object *write = json_object_array_get_idx(lun, 2);
        assert_int_equal(json_object_array_length(sample), 5);
        assert_int_equal(number_at(sample, 0), (641 + i) * 10000);
        assert_int_equal(number_at(sample, 1), 10000);
        assert_int_equal(number_at(sample, 2), 641 + i);
        assert_int_equal(number_at(lun, 0), 2);
        assert_int_equal(number_at(write, 0), 1);
        assert_int_equal(number_at(write, 1), 641 + i);
        assert_int_equal(number_at(write, 2), 7);
    }
    json_object_put(samples);
    free(text);
    stats_history_deinit(&history);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_percentile),
        cmocka_unit_test(test_the_last_hour_is_kept_in_order),
    };
    return cmocka_run_group_tests_name("stats history", tests, NULL, NULL);
}
