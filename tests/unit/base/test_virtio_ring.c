// SPDX-License-Identifier: Apache-2.0
// A ring over many processes' lives (tests/sim/export/ring_lives.h), and the small parts that rings
// stand on; what a hostile guest can do to a ring is in test_export_hostile.c and the fuzzer.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/virtio/guest_memory.h"
#include "tests/sim/export/ring_lives.h"

enum { SEEDS = 500 };

static void no_request_is_lost_or_done_twice(void **state)
{
    char failure[RING_LIVES_FAILURE_BYTES];
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        if (ring_lives_run(seed, failure))
            fail_msg("seed %llu: %s", (unsigned long long)seed, failure);
    }
}

static void memory_is_found_inside_its_regions_alone(void **state)
{
    static uint8_t low[8192], high[4096];
    struct guest_memory memory = {0};
    uint64_t run;
    (void)state;
    assert_true(guest_memory_add(&memory, &(struct guest_region){0, 0x5000, 8192, low}));
    assert_true(guest_memory_add(&memory, &(struct guest_region){1 << 20, 0x9000, 4096, high}));
    assert_false(guest_memory_add(&memory, &(struct guest_region){4096, 0x20000, 8192, low}));
    assert_false(guest_memory_add(&memory, &(struct guest_region){2 << 20, 0x6fff, 8192, low}));
    assert_false(guest_memory_add(&memory, &(struct guest_region){2 << 20, 0x20000, 0, low}));
    assert_false(guest_memory_add(&memory, &(struct guest_region){UINT64_MAX, 0x20000, 2, low}));
    assert_ptr_equal(guest_memory_at(&memory, 8191, &run), low + 8191);
    assert_int_equal(run, 1);
    assert_null(guest_memory_at(&memory, 8192, &run));
    assert_null(guest_memory_at(&memory, UINT64_MAX, &run));
    assert_ptr_equal(guest_memory_at_user(&memory, 0x9000, 4096), high);
    assert_null(guest_memory_at_user(&memory, 0x9000, 4097));
    assert_null(guest_memory_at_user(&memory, 0x9001, UINT64_MAX));
}

static void written_pages_are_marked(void **state)
{
    static uint8_t bytes[3 * GUEST_PAGE_BYTES];
    uint8_t log[2] = {0};
    struct guest_memory memory = {.log = log, .log_bytes = 1};
    (void)state;
    assert_true(guest_memory_add(
        &memory, &(struct guest_region){5 * GUEST_PAGE_BYTES, 0x5000, sizeof(bytes), bytes}));
    guest_memory_mark(&memory, bytes + GUEST_PAGE_BYTES - 1, 2);
    assert_int_equal(log[0], 1 << 5 | 1 << 6);
    guest_memory_mark_address(&memory, 7 * GUEST_PAGE_BYTES, 2 * GUEST_PAGE_BYTES); // ends the log
    assert_int_equal(log[0], 1 << 5 | 1 << 6 | 1 << 7);
    assert_int_equal(log[1], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_request_is_lost_or_done_twice),
        cmocka_unit_test(memory_is_found_inside_its_regions_alone),
        cmocka_unit_test(written_pages_are_marked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
