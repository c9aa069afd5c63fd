// SPDX-License-Identifier: Apache-2.0
// Devices that come to lunvm's PCI bus and go while a guest runs, without KVM: the register that
// the ACPI methods use, and a driver that finds what has come.
#include <linux/pci_regs.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/pci/pci_slots.h"
#include "hypervisor/engine/native/devices/virtio/virtio_rng.h"
#include "tests/unit/hypervisor/guest_driver.h"

enum { SLOT = 20, OTHER = 9 };

struct bell {
    unsigned interrupts, lefts;
};

static void on_interrupt(void *context)
{
    ((struct bell *)context)->interrupts++;
}

static void on_left(void *context)
{
    ((struct bell *)context)->lefts++;
}

// A bus with two devices that can go.
struct board {
    struct pci pci;
    struct pci_device device, other;
    struct pci_slots slots;
    struct bell bell;
};

static void board_init(struct board *board)
{
    const struct pci_identity identity = {0x1af4, 0x1042, 0x1af4, 0x1040, 0x010000, 1};
    *board = (struct board){.bell = {0}};
    pci_init(&board->pci);
    pci_slots_init(&board->slots, &board->pci,
                   &(struct pci_slots_wires){on_interrupt, on_left, &board->bell});
    pci_add_in_slot(&board->pci, &board->device, &identity, SLOT);
    pci_add_in_slot(&board->pci, &board->other, &identity, OTHER);
}

// As the kernel's ACPI does it: all four ports at once.
static uint32_t read_register(struct pci_slots *slots)
{
    uint32_t value = 0;
    for (uint16_t i = 0; i < (uint16_t)PCI_SLOTS_PORTS; i++)
        value |= (uint32_t)pci_slots_read(slots, i) << (8 * i);
    return value;
}

static void write_register(struct pci_slots *slots, uint32_t value)
{
    for (uint16_t i = 0; i < (uint16_t)PCI_SLOTS_PORTS; i++)
        pci_slots_write(slots, i, (uint8_t)(value >> (8 * i)));
}

static void guest_is_asked_once_and_lets_go(void **state)
{
    struct board board;
    (void)state;
    board_init(&board);
    write_register(&board.slots, UINT32_MAX); // nobody has asked for anything
    assert_ptr_equal(pci_in_slot(&board.pci, SLOT), &board.device);
    assert_int_equal(board.bell.lefts, 0);

    pci_slots_ask(&board.slots, SLOT);
    assert_int_equal(board.bell.interrupts, 1);
    assert_int_equal(read_register(&board.slots), 1 << SLOT);
    assert_int_equal(read_register(&board.slots), 0);
    write_register(&board.slots, UINT32_MAX);
    assert_null(pci_in_slot(&board.pci, SLOT));
    assert_ptr_equal(pci_in_slot(&board.pci, OTHER), &board.other);
    assert_int_equal(board.bell.lefts, 1);
    assert_int_equal(pci_slots_take_left(&board.slots), 1 << SLOT);
    assert_int_equal(pci_slots_take_left(&board.slots), 0);
}

static void guest_may_keep_it_after_all(void **state)
{
    struct board board;
    (void)state;
    board_init(&board);
    pci_slots_ask(&board.slots, SLOT);
    pci_slots_keep(&board.slots, SLOT);
    assert_int_equal(read_register(&board.slots), 0);
    write_register(&board.slots, 1 << SLOT); // too late
    assert_ptr_equal(pci_in_slot(&board.pci, SLOT), &board.device);
}

// Asked on one host, let go on another.
static void slots_state_goes_both_ways(void **state)
{
    uint8_t bytes[16];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    struct board board, later;
    (void)state;
    board_init(&board);
    board_init(&later);
    pci_slots_ask(&board.slots, SLOT);
    pci_slots_ask(&board.slots, OTHER);
    pci_slots_read(&board.slots, OTHER / 8);
    pci_slots_state(&board.slots, &saved);
    struct device_state loaded = {.bytes = bytes, .capacity = saved.length, .loads = true};
    pci_slots_state(&later.slots, &loaded);
    assert_false(saved.is_cut || loaded.is_cut);
    assert_int_equal(read_register(&later.slots), 1 << SLOT);
    write_register(&later.slots, 1 << OTHER);
    assert_int_equal(pci_slots_take_left(&later.slots), 1 << OTHER);
}

// --- a device that comes late --------------------------------------------------------------------

static void set_config(struct guest_driver *driver, uint32_t offset, uint32_t value)
{
    const uint8_t bytes[] = {(uint8_t)value, (uint8_t)(value >> 8), (uint8_t)(value >> 16),
                             (uint8_t)(value >> 24)};
    assert_true(pci_write(&driver->pci, PCI_ECAM_ADDRESS + (SLOT << 15) + offset, bytes, 4));
}

static void late_device_is_placed_by_its_guest(void **state)
{
    enum { BYTES = 64, AT = 0x100000 };
    static struct guest_driver driver;
    struct virtio_rng rng;
    (void)state;
    guest_driver_init(&driver);
    driver.pci.is_running = true;
    driver.place.slot = SLOT;
    assert_true(virtio_rng_init(&rng, &driver.place));
    assert_int_equal(pci_memory_address(&rng.served.pci.pci), 0);
    set_config(&driver, PCI_BASE_ADDRESS_0, 0xe4000000);
    set_config(&driver, PCI_COMMAND, PCI_COMMAND_MEMORY);
    assert_int_equal(pci_memory_address(&rng.served.pci.pci), 0xe4000000);
    assert_true(guest_driver_start(&driver, 0, 1));
    const struct guest_buffer buffer = {AT, BYTES, true};
    guest_driver_send(&driver, 0, &buffer, 1);
    virtio_served_kicked(&rng.served, 0);
    assert_int_equal(guest_driver_take(&driver, 0), BYTES);
    virtio_served_deinit(&rng.served);
    assert_null(pci_in_slot(&driver.pci, SLOT));
    guest_driver_deinit(&driver);
}

// More of them than there are numbers for their interrupts.
static void places_and_numbers_are_used_again(void **state)
{
    enum { TIMES = 5000 };
    static struct guest_driver driver;
    struct virtio_rng rng;
    (void)state;
    guest_driver_init(&driver);
    driver.pci.is_running = true;
    driver.place.slot = SLOT;
    for (unsigned i = 0; i < TIMES; i++) {
        assert_true(virtio_rng_init(&rng, &driver.place));
        virtio_served_deinit(&rng.served);
    }
    assert_int_equal(driver.pci.count, 1); // the bridge
    guest_driver_deinit(&driver);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(guest_is_asked_once_and_lets_go),
        cmocka_unit_test(guest_may_keep_it_after_all),
        cmocka_unit_test(slots_state_goes_both_ways),
        cmocka_unit_test(late_device_is_placed_by_its_guest),
        cmocka_unit_test(places_and_numbers_are_used_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
