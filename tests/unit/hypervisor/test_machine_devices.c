// SPDX-License-Identifier: Apache-2.0
// The devices of lunvm's machines, without KVM.
#include <errno.h>
#include <linux/serial_reg.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/boot/acpi.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/legacy/pvpanic.h"
#include "hypervisor/engine/native/devices/legacy/rtc.h"
#include "hypervisor/engine/native/devices/legacy/serial.h"
#include "hypervisor/engine/native/devices/port_bus.h"
#include "hypervisor/engine/native/devices/power.h"

// --- serial --------------------------------------------------------------------------------------

struct line {
    char sent[32];
    size_t sent_count;
    bool interrupts;
    unsigned rooms;
};

static void on_send(void *context, uint8_t byte)
{
    struct line *line = context;
    line->sent[line->sent_count++] = (char)byte;
}

static void on_interrupt(void *context, bool is_high)
{
    ((struct line *)context)->interrupts = is_high;
}

static void on_room(void *context)
{
    ((struct line *)context)->rooms++;
}

#define SERIAL(port, end)                                                                          \
    struct line end = {.sent_count = 0};                                                           \
    const struct serial_wires end##_wires = {on_send, on_interrupt, on_room, &end};                \
    struct serial port;                                                                            \
    serial_init(&port, &end##_wires)

static void serial_sends_and_says_when_it_may_again(void **state)
{
    SERIAL(serial, line);
    (void)state;
    serial_write(&serial, UART_TX, 'a');
    assert_int_equal(line.sent[0], 'a');
    assert_false(line.interrupts);
    serial_write(&serial, UART_IER, UART_IER_THRI);
    assert_true(line.interrupts);
    assert_int_equal(serial_read(&serial, UART_IIR) & 15, UART_IIR_THRI);
    assert_false(line.interrupts); // being told is enough
    serial_write(&serial, UART_TX, 'b');
    assert_true(line.interrupts);
}

static void serial_receives_what_fits(void **state)
{
    SERIAL(serial, line);
    uint8_t typed[SERIAL_FIFO_BYTES];
    (void)state;
    memset(typed, 'x', sizeof(typed));
    typed[0] = 'y';
    serial_write(&serial, UART_IER, UART_IER_RDI);
    assert_int_equal(serial_read(&serial, UART_LSR) & UART_LSR_DR, 0);
    serial_receive(&serial, typed, sizeof(typed));
    assert_int_equal(serial_room(&serial), 0);
    assert_true(line.interrupts);
    assert_int_equal(serial_read(&serial, UART_RX), 'y');
    assert_int_equal(line.rooms, 1);
    for (size_t i = 1; i < sizeof(typed); i++)
        assert_int_equal(serial_read(&serial, UART_RX), 'x');
    assert_false(line.interrupts);
    assert_int_equal(line.rooms, 1);
    assert_int_equal(serial_read(&serial, UART_RX), 0); // nothing is there
}

// How Linux finds out that there is a port.
static void serial_hears_itself_in_a_loop(void **state)
{
    SERIAL(serial, line);
    (void)state;
    serial_write(&serial, UART_MCR, UART_MCR_LOOP | UART_MCR_OUT2 | UART_MCR_RTS);
    assert_int_equal(serial_read(&serial, UART_MSR) & 0xf0, UART_MSR_DCD | UART_MSR_CTS);
    serial_write(&serial, UART_TX, 'l');
    assert_int_equal(line.sent_count, 0);
    assert_int_equal(serial_read(&serial, UART_RX), 'l');
}

static void serial_state_goes_both_ways(void **state)
{
    SERIAL(serial, line);
    SERIAL(other, other_line);
    uint8_t bytes[64];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    (void)state;
    serial_write(&serial, UART_LCR, UART_LCR_DLAB);
    serial_write(&serial, UART_DLL, 0x34);
    serial_write(&serial, UART_DLM, 0x12);
    serial_write(&serial, UART_LCR, UART_LCR_WLEN8);
    serial_receive(&serial, (const uint8_t *)"kept", 4);
    serial_state(&serial, &saved);
    assert_false(saved.is_cut);
    struct device_state loaded = {.bytes = bytes, .capacity = saved.length, .loads = true};
    serial_state(&other, &loaded);
    assert_false(loaded.is_cut);
    assert_int_equal(loaded.length, saved.length);
    assert_int_equal(other.divisor, 0x1234);
    assert_int_equal(serial_read(&other, UART_LCR), UART_LCR_WLEN8);
    assert_int_equal(serial_read(&other, UART_RX), 'k');
    loaded = (struct device_state){.bytes = bytes, .capacity = saved.length - 1, .loads = true};
    serial_state(&other, &loaded);
    assert_true(loaded.is_cut);
}

// --- clock ---------------------------------------------------------------------------------------

static int64_t fixed_now(void)
{
    return INT64_C(1797898182000000000); // 2026-12-22 00:09:42, a Tuesday
}

static uint8_t rtc_get(struct rtc *rtc, uint8_t address)
{
    rtc_write(rtc, 0, address);
    return rtc_read(rtc, 1);
}

static void rtc_set(struct rtc *rtc, uint8_t address, uint8_t value)
{
    rtc_write(rtc, 0, address);
    rtc_write(rtc, 1, value);
}

static void clock_says_the_time(void **state)
{
    static const uint8_t expected[][2] = {{0, 0x42}, {2, 0x09}, {4, 0x00}, {6, 3},
                                          {7, 0x22}, {8, 0x12}, {9, 0x26}, {50, 0x20}};
    struct rtc rtc;
    (void)state;
    rtc_init(&rtc, fixed_now);
    for (size_t i = 0; i < sizeof(expected) / sizeof(expected[0]); i++)
        assert_int_equal(rtc_get(&rtc, expected[i][0]), expected[i][1]);
}

static void clock_can_be_set(void **state)
{
    struct rtc rtc;
    (void)state;
    rtc_init(&rtc, fixed_now);
    rtc_set(&rtc, 11, 0x82);
    rtc_set(&rtc, 4, 0x23); // the other fields stay
    rtc_set(&rtc, 11, 0x02);
    assert_int_equal(rtc.offset, 23 * 3600);
    assert_int_equal(rtc_get(&rtc, 4), 0x23);
    assert_int_equal(rtc_get(&rtc, 2), 0x09);
    rtc_set(&rtc, 100, 0x5a); // memory
    assert_int_equal(rtc_get(&rtc, 100), 0x5a);
}

// --- ports and power -----------------------------------------------------------------------------

static void on_wish(void *context, enum power_wish wish)
{
    *(int *)context = (int)wish;
}

static void guest_switches_off_and_resets(void **state)
{
    int wish = -1;
    struct power power = {on_wish, &wish};
    struct port_bus bus;
    uint8_t value = 0, four[4];
    (void)state;
    port_bus_init(&bus);
    port_bus_add(
        &bus, &(struct port_device){ACPI_PORT_SLEEP, POWER_PORTS, &power, power_read, power_write});
    port_bus_write(&bus, ACPI_PORT_SLEEP, &value, 1);
    assert_int_equal(wish, -1);
    value = ACPI_SLEEP_OFF << 2 | 1 << 5;
    port_bus_write(&bus, ACPI_PORT_SLEEP, &value, 1);
    assert_int_equal(wish, POWER_OFF);
    value = ACPI_RESET;
    port_bus_write(&bus, ACPI_PORT_RESET, &value, 1);
    assert_int_equal(wish, POWER_RESET);
    port_bus_read(&bus, ACPI_PORT_RESET, four, sizeof(four)); // three of which nobody has
    assert_memory_equal(four, "\0\xff\xff\xff", 4);
    port_bus_deinit(&bus);
}

static void on_panic(void *context, enum pvpanic_news news)
{
    *(int *)context = (int)news;
}

static void guest_says_that_it_has_panicked(void **state)
{
    int news = 0;
    struct pvpanic pvpanic = {on_panic, &news, 0};
    (void)state;
    assert_int_equal(pvpanic_read(&pvpanic, 0), 3);
    pvpanic_write(&pvpanic, 0, 4); // of a later standard
    assert_int_equal(news, 0);
    pvpanic_write(&pvpanic, 0, 1);
    assert_int_equal(news, PVPANIC_PANICKED);
    news = 0;
    pvpanic_write(&pvpanic, 0, 1); // no news
    assert_int_equal(news, 0);
    pvpanic_write(&pvpanic, 0, 3);
    assert_int_equal(news, PVPANIC_DUMPS);
}

// --- memory --------------------------------------------------------------------------------------

static void memory_has_ends(void **state)
{
    struct guest_ram ram;
    const uint64_t bytes = UINT64_C(5) << 30;
    (void)state;
    assert_int_equal(guest_ram_init(&ram, bytes, 0, GUEST_PAGES_SMALL), 0);
    assert_int_equal(ram.region_count, 2);
    assert_non_null(guest_ram_at(&ram, 0, GUEST_RAM_LOW_END));
    assert_null(guest_ram_at(&ram, 0, GUEST_RAM_LOW_END + 1));
    assert_null(guest_ram_at(&ram, GUEST_RAM_LOW_END - 1, 2));
    assert_null(guest_ram_at(&ram, 1, UINT64_MAX));
    assert_null(guest_ram_at(&ram, GUEST_RAM_HIGH_BEGIN - 1, 1));
    uint64_t high = bytes - GUEST_RAM_LOW_END;
    assert_non_null(guest_ram_at(&ram, GUEST_RAM_HIGH_BEGIN, high));
    assert_null(guest_ram_at(&ram, GUEST_RAM_HIGH_BEGIN + high - 8, 9));
    guest_ram_deinit(&ram);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(serial_sends_and_says_when_it_may_again),
        cmocka_unit_test(serial_receives_what_fits),
        cmocka_unit_test(serial_hears_itself_in_a_loop),
        cmocka_unit_test(serial_state_goes_both_ways),
        cmocka_unit_test(clock_says_the_time),
        cmocka_unit_test(clock_can_be_set),
        cmocka_unit_test(guest_switches_off_and_resets),
        cmocka_unit_test(guest_says_that_it_has_panicked),
        cmocka_unit_test(memory_has_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
