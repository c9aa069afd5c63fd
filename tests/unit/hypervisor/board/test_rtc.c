// SPDX-License-Identifier: Apache-2.0
// The RTC against the MC146818A's data sheet, on a clock that the test moves.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/legacy/rtc.h"

enum { SECONDS, SECONDS_ALARM, MINUTES, MINUTES_ALARM, HOURS, HOURS_ALARM, DAY = 7, MONTH, YEAR };
enum { A = 10, B, C, D, CENTURY = 50 };
enum { SET = 0x80, PERIODIC = 0x40, ALARM = 0x20, UPDATE = 0x10, BINARY = 4, H24 = 2 };
enum { IRQ = 0x80, UIP = 0x80, ANY = 0xff, DIVIDER = 0x20, DIVIDER_RESET = 0x70 };

#define SECOND INT64_C(1000000000)
#define START  (INT64_C(1797898182) * SECOND) // 2026-12-22 00:09:42

static struct {
    struct rtc rtc;
    int64_t now_ns, due_ns; // 0: no timer runs
    bool is_high;
    unsigned edges;
    int64_t offset;
} world;

static int64_t now_ns(void)
{
    return world.now_ns;
}

static void on_interrupt(void *context, bool is_high)
{
    (void)context;
    assert_true(is_high != world.is_high);
    world.is_high = is_high;
    world.edges += is_high;
}

static void on_wait(void *context, uint64_t ns)
{
    (void)context;
    world.due_ns = ns == 0 ? 0 : world.now_ns + (int64_t)ns;
}

static void on_set(void *context, int64_t offset)
{
    (void)context;
    world.offset = offset;
}

static void connect_rtc(int64_t offset)
{
    rtc_init(&world.rtc, now_ns);
    rtc_connect(&world.rtc, &(struct rtc_wires){on_interrupt, on_wait, on_set, NULL}, offset);
}

static int set_up(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    world.now_ns = START;
    connect_rtc(0);
    return 0;
}

static uint8_t get(uint8_t address)
{
    rtc_write(&world.rtc, 0, address);
    return rtc_read(&world.rtc, 1);
}

static void put(uint8_t address, uint8_t value)
{
    rtc_write(&world.rtc, 0, address);
    rtc_write(&world.rtc, 1, value);
}

// The timer is punctual, and the guest's handler reads register C until it is clear.
static void run_for(int64_t ns)
{
    int64_t end_ns = world.now_ns + ns;
    while (world.is_high || (world.due_ns != 0 && world.due_ns <= end_ns)) {
        if (!world.is_high) {
            world.now_ns = world.due_ns > world.now_ns ? world.due_ns : world.now_ns;
            world.due_ns = 0;
            rtc_expire(&world.rtc);
        }
        if (world.is_high) {
            assert_true(get(C) & IRQ);
            assert_int_equal(get(C), 0);
        }
    }
    world.now_ns = end_ns;
}

static void flags_appear_without_a_timer(void **state)
{
    (void)state;
    assert_int_equal(get(C), 0);
    world.now_ns += SECOND / 100;
    assert_int_equal(get(C), PERIODIC);
    world.now_ns += SECOND;
    assert_int_equal(get(C), PERIODIC | UPDATE);
    assert_int_equal(get(C), 0);
    assert_int_equal(get(D), 0x80);
    assert_int_equal(world.due_ns, 0);
    assert_int_equal(world.edges, 0);
}

static void enabling_a_flagged_interrupt_raises_it(void **state)
{
    (void)state;
    world.now_ns += SECOND;
    put(B, H24 | UPDATE);
    assert_true(world.is_high);
    assert_int_equal(world.due_ns, 0); // until the guest has taken it
    put(B, H24);
    assert_false(world.is_high);
}

static void every_rate_is_kept(void **state)
{
    static const unsigned hz[] = {0,   256, 128, 8192, 4096, 2048, 1024, 512,
                                  256, 128, 64,  32,   16,   8,    4,    2};
    for (uint8_t rate = 0; rate < 16; rate++) {
        set_up(state);
        put(A, DIVIDER | rate);
        put(B, H24 | PERIODIC);
        run_for(SECOND + SECOND / 16384);
        assert_int_equal(world.edges, hz[rate]);
    }
}

static void late_ticks_are_made_up_for(void **state)
{
    (void)state;
    put(B, H24 | PERIODIC);
    world.now_ns += SECOND; // the host is busy
    run_for(SECOND + SECOND / 2048);
    assert_int_equal(world.edges, 2 * 1024);

    world.edges = 0;
    world.now_ns += 3600 * SECOND; // the VM is paused
    run_for(10 * SECOND);
    assert_in_range(world.edges, (10 + RTC_OWED_SECONDS_MAX) * 1024 - 2,
                    (10 + RTC_OWED_SECONDS_MAX) * 1024 + 2);
}

// Windows changes between 64 and 1024 Hz while it runs.
static void owed_time_survives_another_rate(void **state)
{
    (void)state;
    put(B, H24 | PERIODIC);
    world.now_ns += SECOND;
    put(A, DIVIDER | 10);
    run_for(SECOND + SECOND / 128);
    assert_int_equal(world.edges, 2 * 64);
}

static void ticks_continue_when_the_host_clock_is_set_back(void **state)
{
    (void)state;
    put(B, H24 | PERIODIC);
    run_for(SECOND);
    world.now_ns -= 3600 * SECOND;
    world.due_ns -= 3600 * SECOND;
    world.edges = 0;
    run_for(SECOND);
    assert_in_range(world.edges, 1022, 1025);
}

static void updates_come_each_second_after_uip(void **state)
{
    (void)state;
    put(B, H24 | UPDATE);
    run_for(3 * SECOND - 300000);
    assert_int_equal(world.edges, 2);
    assert_false(get(A) & UIP);
    world.now_ns += 60000;
    assert_true(get(A) & UIP);
    run_for(300000);
    assert_int_equal(world.edges, 3);
    put(A, UIP | DIVIDER); // the bit is read-only
    assert_int_equal(get(A), DIVIDER);
}

// The seconds until the timer of an alarm; 0: there is none.
static int64_t alarm_in(uint8_t mode, uint8_t hour, uint8_t minute, uint8_t second)
{
    put(HOURS_ALARM, hour);
    put(MINUTES_ALARM, minute);
    put(SECONDS_ALARM, second);
    put(B, mode | ALARM);
    return world.due_ns == 0 ? 0 : (world.due_ns - world.now_ns) / SECOND;
}

static void alarms_match_each_field(void **state)
{
    (void)state;
    assert_int_equal(alarm_in(H24, ANY, ANY, ANY), 1);
    assert_int_equal(alarm_in(H24, ANY, 0xc0, 0x41), 59);
    assert_int_equal(alarm_in(H24, ANY, 0x09, 0x00), 3600 - 42);
    assert_int_equal(alarm_in(H24 | BINARY, 0, 10, 0), 18);
    assert_int_equal(alarm_in(0, 0x92, 0x09, 0x42), 12 * 3600);
    assert_int_equal(alarm_in(H24, ANY, ANY, 0x60), 0);
    assert_int_equal(alarm_in(H24, 0x24, ANY, ANY), 0);
    assert_int_equal(alarm_in(H24, 0x00, 0x09, 0x42), 86400);
    run_for(86399 * SECOND);
    assert_int_equal(world.edges, 0);
    run_for(2 * SECOND);
    assert_int_equal(world.edges, 1);
}

static void hours_have_four_formats(void **state)
{
    static const uint8_t hours[][5] = {{0, 0x00, 0, 0x12, 12},
                                       {11, 0x11, 11, 0x11, 11},
                                       {12, 0x12, 12, 0x92, 0x8c},
                                       {23, 0x23, 23, 0x91, 0x8b}};
    static const uint8_t modes[] = {H24, H24 | BINARY, 0, BINARY};
    (void)state;
    for (unsigned i = 0; i < 16; i++) {
        const uint8_t *row = hours[i / 4];
        put(B, modes[i % 4]);
        put(HOURS, row[1 + i % 4]); // without SET
        assert_int_equal(world.offset, row[0] * 3600);
        assert_int_equal(get(HOURS), row[1 + i % 4]);
    }
}

static void set_date(uint8_t century, uint8_t year, uint8_t month, uint8_t day)
{
    const uint8_t fields[][2] = {{CENTURY, century}, {YEAR, year},    {MONTH, month}, {DAY, day},
                                 {HOURS, 0x23},      {MINUTES, 0x59}, {SECONDS, 0x59}};
    put(B, SET | H24 | UPDATE);
    assert_int_equal(get(B), SET | H24);
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
        put(fields[i][0], fields[i][1]);
    world.now_ns += 5 * SECOND;
    assert_int_equal(get(SECONDS), 0x59);
    put(B, H24);
    world.now_ns += SECOND;
}

static void dates_roll_over(void **state)
{
    (void)state;
    set_date(0x20, 0x28, 0x02, 0x28);
    assert_int_equal(get(DAY), 0x29);
    set_date(0x20, 0x99, 0x12, 0x31);
    assert_int_equal(get(CENTURY) << 8 | get(YEAR), 0x2100);
    set_date(0x18, 0x98, 0x12, 0x31);
    assert_int_equal(get(CENTURY) << 8 | get(YEAR), 0x1899);
    set_date(0x99, 0x99, 0x12, 0x30);
    assert_int_equal(get(DAY), 0x31);
}

// Linux sets the clock in the middle of a second, and relies on this.
static void first_update_is_half_a_second_after_a_reset(void **state)
{
    (void)state;
    put(A, DIVIDER_RESET | 6);
    put(B, H24 | PERIODIC);
    world.now_ns += 7 * SECOND + SECOND / 2 + SECOND / 10;
    assert_int_equal(get(C), 0);
    assert_int_equal(world.due_ns, 0);
    put(SECONDS, 0x49);
    put(A, DIVIDER);
    assert_int_equal(world.offset, 0);
    world.now_ns += SECOND / 2 - SECOND / 1000;
    assert_int_equal(get(SECONDS), 0x49);
    world.now_ns += SECOND / 500;
    assert_int_equal(get(SECONDS), 0x50);
}

static void state_keeps_time_and_interrupts(void **state)
{
    uint8_t bytes[256];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    (void)state;
    put(HOURS, 0x05);
    put(B, H24 | PERIODIC);
    world.now_ns += SECOND / 1000;
    rtc_expire(&world.rtc);
    rtc_state(&world.rtc, &saved);
    world.now_ns += SECOND;
    connect_rtc(12345);
    struct device_state loaded = {.bytes = bytes, .capacity = saved.length, .loads = true};
    rtc_state(&world.rtc, &loaded);
    assert_false(loaded.is_cut);
    assert_int_equal(world.edges, 1);
    assert_int_equal(get(HOURS), 0x05);
    run_for(SECOND + SECOND / 2048);
    assert_int_equal(world.edges, 1 + 2 * 1024);

    bytes[7] = 0x7f; // of the offset
    loaded.length = 0;
    rtc_state(&world.rtc, &loaded);
    assert_true(loaded.is_cut);
}

static void level_1_is_unchanged(void **state)
{
    uint8_t bytes[256];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    (void)state;
    rtc_init(&world.rtc, now_ns);
    put(B, PERIODIC | ALARM | UPDATE | BINARY);
    put(A, DIVIDER_RESET);
    put(HOURS, 0x05);
    world.now_ns += SECOND;
    assert_int_equal(get(B), H24);
    assert_int_equal(get(C), 0);
    assert_int_equal(get(HOURS) << 8 | get(SECONDS), 0x0043);
    rtc_state(&world.rtc, &saved);
    assert_int_equal(saved.length, 8 + 1 + RTC_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(flags_appear_without_a_timer, set_up),
        cmocka_unit_test_setup(enabling_a_flagged_interrupt_raises_it, set_up),
        cmocka_unit_test_setup(every_rate_is_kept, set_up),
        cmocka_unit_test_setup(late_ticks_are_made_up_for, set_up),
        cmocka_unit_test_setup(owed_time_survives_another_rate, set_up),
        cmocka_unit_test_setup(ticks_continue_when_the_host_clock_is_set_back, set_up),
        cmocka_unit_test_setup(updates_come_each_second_after_uip, set_up),
        cmocka_unit_test_setup(alarms_match_each_field, set_up),
        cmocka_unit_test_setup(hours_have_four_formats, set_up),
        cmocka_unit_test_setup(dates_roll_over, set_up),
        cmocka_unit_test_setup(first_update_is_half_a_second_after_a_reset, set_up),
        cmocka_unit_test_setup(state_keeps_time_and_interrupts, set_up),
        cmocka_unit_test_setup(level_1_is_unchanged, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
