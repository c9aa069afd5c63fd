// SPDX-License-Identifier: Apache-2.0
// The devices of every hardware level at the limits of their data sheets and of real drivers.
#include <linux/serial_reg.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/boot/fw_cfg.h"
#include "hypervisor/engine/native/devices/legacy/pvpanic.h"
#include "hypervisor/engine/native/devices/legacy/serial.h"
#include "hypervisor/engine/native/devices/pci/watchdog.h"
#include "hypervisor/engine/native/devices/virtio/virtio_balloon.h"
#include "tests/unit/hypervisor/guest_driver.h"

static struct {
    uint64_t wait_ns;
    unsigned calls;
    uint64_t told[VIRTIO_BALLOON_KINDS];
} world;

static int set_up(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    return 0;
}

static void count_call(void *context)
{
    (void)context;
    world.calls++;
}

// --- i6300esb ------------------------------------------------------------------------------------

enum { RELOAD = 12, CONFIG = 0x60, FAST = 4, LOCK = 0x68, LOCKED = 1, ON = 2 };

struct dog {
    struct pci pci;
    struct watchdog watchdog;
};

static void on_wait(void *context, uint64_t ns)
{
    (void)context;
    world.wait_ns = ns;
}

static void dog_init(struct dog *dog)
{
    pci_init(&dog->pci);
    watchdog_init(&dog->watchdog, &dog->pci, &(struct watchdog_wires){on_wait, count_call, NULL});
}

static void dog_write(struct dog *dog, uint32_t offset, uint32_t value)
{
    uint64_t address = pci_memory_address(&dog->watchdog.pci) + offset;
    assert_true(pci_write(&dog->pci, address, (const uint8_t *)&value, sizeof(value)));
}

static void dog_unlock(struct dog *dog)
{
    dog_write(dog, RELOAD, 0x80);
    dog_write(dog, RELOAD, 0x86);
}

static void dog_configure(struct dog *dog, unsigned offset, uint8_t value)
{
    assert_true(pci_write(&dog->pci, PCI_ECAM_ADDRESS + (1 << 15) + offset, &value, 1));
}

static uint64_t stage_ns(uint32_t preload, uint8_t config)
{
    struct dog dog;
    dog_init(&dog);
    dog_unlock(&dog);
    dog_write(&dog, 0, preload);
    dog_configure(&dog, CONFIG, config);
    dog_configure(&dog, LOCK, ON);
    return world.wait_ns;
}

// A tick is 2^15 or 2^5 clocks of 33 MHz, and the counter ends after zero.
static void watchdog_has_its_whole_range(void **state)
{
    (void)state;
    assert_int_equal(stage_ns(2046 << 9, 0) / 1000000000, 1040); // Linux's largest timeout
    assert_int_equal(stage_ns(UINT32_MAX, 0) / 1000000000, 1041);
    assert_int_equal(stage_ns(UINT32_MAX, FAST) / 1000000, 1016);
    assert_int_equal(stage_ns(0, 0) / 1000, 992);
    assert_int_equal(stage_ns(0, FAST), 969);
}

static void dog_move(struct dog *dog)
{
    uint8_t bytes[512];
    struct device_state state = {.bytes = bytes, .capacity = sizeof(bytes)};
    pci_device_state(&dog->watchdog.pci, &state);
    watchdog_state(&dog->watchdog, &state);
    dog_init(dog);
    state = (struct device_state){.bytes = bytes, .capacity = state.length, .loads = true};
    pci_device_state(&dog->watchdog.pci, &state);
    watchdog_state(&dog->watchdog, &state);
}

static void watchdog_stays_unlocked_and_locked_in_a_migration(void **state)
{
    struct dog dog;
    (void)state;
    dog_init(&dog);
    dog_configure(&dog, LOCK, ON | LOCKED);
    watchdog_expire(&dog.watchdog);
    dog_unlock(&dog);
    dog_move(&dog);
    dog_write(&dog, RELOAD, 0x100);
    assert_int_equal(dog.watchdog.stage, 1);
    dog_configure(&dog, LOCK, 0);
    watchdog_expire(&dog.watchdog);
    watchdog_expire(&dog.watchdog);
    assert_int_equal(world.calls, 1);
}

// --- 16550 ---------------------------------------------------------------------------------------

static void on_byte(void *context, uint8_t byte)
{
    (void)context, (void)byte;
}

static void on_level(void *context, bool is_high)
{
    (void)context, (void)is_high;
}

// Linux clears the FIFO when it opens the port. What was typed ahead waits for room.
static void serial_asks_for_more_when_its_fifo_is_cleared(void **state)
{
    const struct serial_wires wires = {on_byte, on_level, count_call, NULL};
    struct serial serial;
    (void)state;
    serial_init(&serial, &wires);
    serial_receive(&serial, (const uint8_t *)"0123456789abcdef", SERIAL_FIFO_BYTES);
    serial_write(&serial, UART_FCR, UART_FCR_ENABLE_FIFO | UART_FCR_CLEAR_RCVR);
    assert_int_equal(world.calls, 1);
    assert_int_equal(serial_room(&serial), SERIAL_FIFO_BYTES);
}

// Drivers measure the FIFO by sending more than fits in a loop.
static void serial_keeps_the_first_16_bytes_of_a_loop(void **state)
{
    const struct serial_wires wires = {on_byte, on_level, count_call, NULL};
    struct serial serial;
    (void)state;
    serial_init(&serial, &wires);
    serial_write(&serial, UART_MCR, UART_MCR_LOOP);
    for (unsigned i = 0; i < 256; i++)
        serial_write(&serial, UART_TX, (uint8_t)i);
    for (unsigned i = 0; i < SERIAL_FIFO_BYTES; i++)
        assert_int_equal(serial_read(&serial, UART_RX), i);
    assert_false(serial_read(&serial, UART_LSR) & UART_LSR_DR);
}

// --- fw_cfg and pvpanic --------------------------------------------------------------------------

static void fw_cfg_has_zeros_everywhere_else(void **state)
{
    static struct fw_cfg config;
    uint8_t far[] = {FW_CFG_SIGNATURE, 0, 0xff, 0xff, 0xff, 0xff};
    (void)state;
    fw_cfg_init(&config);
    fw_cfg_write(&config, 0, 0xff);
    fw_cfg_write(&config, 1, 0xff);
    assert_int_equal(fw_cfg_read(&config, 1), 0);
    fw_cfg_state(&config, &(struct device_state){.bytes = far, .capacity = 6, .loads = true});
    assert_int_equal(fw_cfg_read(&config, 1), 0);
    assert_int_equal(fw_cfg_read(&config, 1), 0); // the offset does not wrap
    fw_cfg_write(&config, 0, FW_CFG_SIGNATURE);
    assert_int_equal(fw_cfg_read(&config, 1), 'Q');
}

static void on_panic(void *context, enum pvpanic_news news)
{
    (void)news;
    count_call(context);
}

static void pvpanic_reports_two_events_whatever_is_written(void **state)
{
    struct pvpanic pvpanic = {on_panic, NULL, 0};
    (void)state;
    for (unsigned value = 0; value < 256; value++)
        pvpanic_write(&pvpanic, 0, (uint8_t)value);
    assert_int_equal(world.calls, 2);
}

// --- virtio-balloon ------------------------------------------------------------------------------

enum { BUFFER = 1 << 20, THIRD_QUEUE = 2 };

static struct guest_driver driver;
static struct virtio_balloon balloon;

static void on_told(void *context, unsigned kind, uint64_t number)
{
    (void)context;
    world.told[kind] = number;
}

static void balloon_ask(unsigned feature, const struct guest_buffer *buffer)
{
    assert_true(virtio_balloon_init(&balloon, &driver.place,
                                    &(struct virtio_balloon_wires){on_told, NULL}));
    assert_true(guest_driver_start(&driver, UINT64_C(1) << feature, 3));
    guest_driver_send(&driver, THIRD_QUEUE, buffer, 1);
    virtio_served_kicked(&balloon.served, THIRD_QUEUE);
}

// Linux 6.12 sends 16 statistics, and those of free and available memory last.
static void balloon_reads_all_statistics(void **state)
{
    static const uint16_t tags[] = {0, 1, 2, 3, 10, 11, 12, 13, 14, 15, 8, 9, 4, 5, 6, 7};
    struct virtio_balloon_stat statistics[16];
    (void)state;
    guest_driver_init(&driver);
    for (unsigned i = 0; i < 16; i++)
        statistics[i] = (struct virtio_balloon_stat){tags[i], 100 + tags[i]};
    memcpy(driver.ram.bytes + BUFFER, statistics, sizeof(statistics));
    balloon_ask(VIRTIO_BALLOON_F_STATS_VQ,
                &(struct guest_buffer){BUFFER, sizeof(statistics), false});
    for (unsigned tag = 0; tag <= VIRTIO_BALLOON_S_CACHES; tag++)
        assert_int_equal(world.told[tag], 100 + tag);
    virtio_served_deinit(&balloon.served);
    guest_driver_deinit(&driver);
}

static void balloon_takes_free_pages_without_statistics(void **state)
{
    (void)state;
    guest_driver_init(&driver);
    driver.ram.bytes[BUFFER] = 1;
    balloon_ask(VIRTIO_BALLOON_F_REPORTING, &(struct guest_buffer){BUFFER, 4096, true});
    assert_int_equal(guest_driver_take(&driver, THIRD_QUEUE), 0);
    assert_int_equal(driver.ram.bytes[BUFFER], 0);
    virtio_served_deinit(&balloon.served);
    guest_driver_deinit(&driver);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(watchdog_has_its_whole_range, set_up),
        cmocka_unit_test_setup(watchdog_stays_unlocked_and_locked_in_a_migration, set_up),
        cmocka_unit_test_setup(serial_asks_for_more_when_its_fifo_is_cleared, set_up),
        cmocka_unit_test_setup(serial_keeps_the_first_16_bytes_of_a_loop, set_up),
        cmocka_unit_test_setup(fw_cfg_has_zeros_everywhere_else, set_up),
        cmocka_unit_test_setup(pvpanic_reports_two_events_whatever_is_written, set_up),
        cmocka_unit_test_setup(balloon_reads_all_statistics, set_up),
        cmocka_unit_test_setup(balloon_takes_free_pages_without_statistics, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
