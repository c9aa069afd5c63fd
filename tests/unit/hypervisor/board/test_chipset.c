// SPDX-License-Identifier: Apache-2.0
// ACPI events, BARs, INTx lines and their routes, without KVM.
#include <linux/pci_regs.h>
#include <linux/virtio_pci.h>
#include <linux/virtio_ring.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/eventfd.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/legacy/pc_power.h"
#include "hypervisor/engine/native/devices/pci/pc_bridges.h"
#include "hypervisor/engine/native/devices/range_bus.h"
#include "hypervisor/engine/native/devices/virtio/virtio_rng.h"
#include "tests/unit/hypervisor/guest_driver.h"

#define SECOND UINT64_C(1000000000)

static struct {
    uint64_t now_ns, wait_ns;
    bool is_sci_high;
    unsigned lines, changes;
    uint32_t offset;
    unsigned size;
} world;

static int set_up(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    return 0;
}

// --- ACPI events ---------------------------------------------------------------------------------

static uint64_t now_ns(void)
{
    return world.now_ns;
}

static void on_sci(void *context, bool is_high)
{
    (void)context;
    world.is_sci_high = is_high;
}

static void on_wait(void *context, uint64_t ns)
{
    (void)context;
    world.wait_ns = ns;
}

static void connect_power(struct pc_power *power)
{
    world.is_sci_high = false;
    pc_power_init(power, NULL, now_ns);
    pc_power_connect(power, &(struct pc_power_wires){on_sci, on_wait, NULL});
}

static void sci_is_high_while_an_enabled_event_is_pending(void **state)
{
    struct pc_power power;
    (void)state;
    connect_power(&power);
    pc_power_press_button(&power);
    assert_false(world.is_sci_high);
    pc_power_write(&power, 3, 1);
    assert_true(world.is_sci_high);
    pc_power_gpe_write(&power, 2, 0xff);
    pc_power_signal(&power, PC_POWER_GPE_SLOTS);
    pc_power_signal(&power, PC_POWER_GPE_GENERATION);
    pc_power_write(&power, 1, 0xfe);
    assert_int_equal(pc_power_read(&power, 1), 1);
    pc_power_write(&power, 1, 1);
    assert_int_equal(pc_power_read(&power, 1), 0);
    pc_power_gpe_write(&power, 0, 1 << PC_POWER_GPE_SLOTS);
    assert_int_equal(pc_power_gpe_read(&power, 0), 1 << PC_POWER_GPE_GENERATION);
    assert_true(world.is_sci_high);
    pc_power_gpe_write(&power, 2, 0);
    assert_false(world.is_sci_high);
    assert_int_equal(world.wait_ns, 0);
}

static void timer_interrupts_when_its_highest_bit_changes(void **state)
{
    struct pc_power power;
    (void)state;
    connect_power(&power);
    pc_power_write(&power, 2, 1);
    for (unsigned carry = 1; carry <= 4; carry++) { // the clock wraps at every second one
        assert_in_range(world.wait_ns, 599 * SECOND, 600 * SECOND);
        assert_false(world.is_sci_high);
        world.now_ns += world.wait_ns;
        pc_power_expire(&power);
        assert_true(world.is_sci_high);
        pc_power_read(&power, PC_POWER_CLOCK);
        assert_int_equal(pc_power_read(&power, PC_POWER_CLOCK + 3), carry % 2 << 7);
        pc_power_write(&power, 0, 1);
    }
    pc_power_write(&power, 2, 0);
    assert_int_equal(world.wait_ns, 0);
    world.now_ns += SECOND * 86400 * 365 * 100;
    assert_int_equal(pc_power_read(&power, 0), 1);
}

static void pending_events_are_saved_from_level_2_on(void **state)
{
    struct pc_power power;
    uint8_t bytes[64];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    (void)state;
    connect_power(&power);
    pc_power_write(&power, 2, 1);
    pc_power_gpe_write(&power, 2, 0xff);
    pc_power_signal(&power, PC_POWER_GPE_SLOTS);
    world.now_ns += 100 * SECOND;
    pc_power_state(&power, &saved);
    connect_power(&power);
    pc_power_state(&power,
                   &(struct device_state){.bytes = bytes, .capacity = saved.length, .loads = true});
    assert_true(world.is_sci_high);
    assert_in_range(world.wait_ns, 499 * SECOND, 500 * SECOND);

    pc_power_init(&power, NULL, now_ns);
    saved.length = 0;
    pc_power_state(&power, &saved);
    assert_int_equal(saved.length, 8 + PC_POWER_PORTS);
}

// --- the PCI bus ---------------------------------------------------------------------------------

static void on_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    (void)context;
    memset(bytes, 'r', size);
    world.offset = offset;
    world.size = size;
}

static void on_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    (void)context, (void)bytes;
    world.offset = offset;
    world.size = size;
}

static void on_line(void *context, unsigned line, bool is_high)
{
    (void)context;
    assert_int_not_equal(world.lines >> line & 1, is_high);
    world.lines ^= 1U << line;
}

// Returns what the register has then.
static uint32_t configure(struct pci *pci, const struct pci_device *device, unsigned offset,
                          uint32_t value, unsigned size)
{
    uint64_t address = PCI_ECAM_ADDRESS + (uint64_t)device->place * 4096 + offset;
    assert_true(pci_write(pci, address, (const uint8_t *)&value, size));
    assert_true(pci_read(pci, address, (uint8_t *)&value, size));
    return value;
}

static void bars_are_sized_moved_and_switched_off(void **state)
{
    struct pci pci;
    struct pci_device device = {.memory_bytes = 0};
    uint8_t bytes[8];
    (void)state;
    pci_init(&pci);
    pci_add(&pci, &device, &(struct pci_identity){.vendor = 1});
    pci_add_bar(&pci, &device, 1, &(struct pci_bar){32, true, false, on_read, on_write});
    pci_add_bar(&pci, &device, 5, &(struct pci_bar){1 << 24, false, true, on_read, on_write});
    assert_true(pci_io_read(&pci, PCI_IO_FIRST + 28, bytes, 4));
    assert_int_equal(world.offset, 28);
    assert_false(pci_io_read(&pci, PCI_IO_FIRST + 29, bytes, 4));
    assert_false(pci_read(&pci, PCI_IO_FIRST, bytes, 1)); // memory is another space
    assert_true(pci_write(&pci, pci_bar_address(&device, 5) + 0xfffff8, bytes, 8));
    assert_int_equal(world.size, 8);

    assert_int_equal(configure(&pci, &device, PCI_BASE_ADDRESS_0, UINT32_MAX, 4), 0);
    assert_int_equal(configure(&pci, &device, PCI_BASE_ADDRESS_1, UINT32_MAX, 4), 0xffffffe1);
    assert_int_equal(configure(&pci, &device, PCI_BASE_ADDRESS_5, UINT32_MAX, 4), 0xff000008);
    configure(&pci, &device, PCI_BASE_ADDRESS_1, 0x60, 4);
    assert_false(pci_io_write(&pci, 0x70, bytes, 1)); // the RTC stays reachable
    configure(&pci, &device, PCI_BASE_ADDRESS_1, 0xffe0, 4);
    assert_true(pci_io_write(&pci, 0xffff, bytes, 1));
    configure(&pci, &device, PCI_COMMAND, PCI_COMMAND_MEMORY, 2);
    assert_false(pci_io_write(&pci, 0xffff, bytes, 1));
    assert_int_equal(pci_bar_address(&device, 5), 0xff000000);
}

static void a_line_is_high_while_any_of_its_pins_is(void **state)
{
    struct pci pci;
    struct pci_device devices[2] = {{.memory_bytes = 0}};
    (void)state;
    pci_init(&pci);
    pci.interrupt = on_line;
    for (unsigned i = 0; i < 2; i++) {
        pci_add_in_slot(&pci, &devices[i], &(struct pci_identity){.vendor = 1}, 8 + 4 * i);
        pci_add_pin(&devices[i], 1);
        pci_set_pin(&pci, &devices[i], true);
    }
    pci_set_pin(&pci, &devices[0], false);
    assert_int_equal(world.lines, 1 << 3);
    uint32_t both = configure(&pci, &devices[1], PCI_COMMAND, PCI_COMMAND_INTX_DISABLE, 4);
    assert_true(both >> 16 & PCI_STATUS_INTERRUPT);
    assert_int_equal(world.lines, 0);
    configure(&pci, &devices[1], PCI_COMMAND, 0, 2);
    assert_int_equal(world.lines, 1 << 3);
    pci_remove(&pci, &devices[1]);
    assert_int_equal(world.lines, 0);
}

static void on_routes_changed(void *context)
{
    (void)context;
    world.changes++;
}

static void lines_are_routed_to_irqs(void **state)
{
    struct pci pci;
    struct pc_bridges bridges;
    (void)state;
    pci_init(&pci);
    pc_bridges_init(&bridges, &pci);
    assert_int_equal(configure(&pci, &bridges.isa, PC_BRIDGES_ROUTES_AT, UINT32_MAX, 4), 0);
    pc_bridges_add_routes(&bridges, on_routes_changed, NULL);
    assert_int_equal(pc_bridges_route(&bridges, 0xf), 0);
    assert_int_equal(configure(&pci, &bridges.isa, PC_BRIDGES_ROUTES_AT, 0x8b080b7a, 4),
                     0x8b080b0a);
    assert_int_equal(world.changes, 1);
    assert_int_equal(pc_bridges_route(&bridges, 0x2), 1 << 11);
    assert_int_equal(pc_bridges_route(&bridges, 0xc), 0); // reserved, and switched off
    assert_int_equal(pc_bridges_route(&bridges, 0xf), 1 << 10 | 1 << 11);
}

static void a_range_takes_only_whole_accesses(void **state)
{
    struct range_bus bus = {.count = 0};
    uint8_t bytes[8] = {0};
    (void)state;
    range_bus_add(&bus, &(struct range_device){0x100, 2, NULL, on_read, on_write});
    range_bus_add(&bus, &(struct range_device){0x102, 8, NULL, on_read, on_write});
    assert_false(range_bus_read(&bus, 0x100, bytes, 4));
    assert_false(range_bus_read(&bus, 0xff, bytes, 2));
    assert_false(range_bus_write(&bus, UINT64_MAX, bytes, 8));
    assert_false(range_bus_write(&bus, 0x103, bytes, 8));
    assert_true(range_bus_read(&bus, 0x106, bytes, 4));
    assert_int_equal(world.offset, 4);
    assert_memory_equal(bytes, "rrrr", 5);
}

// --- INTx of a virtio device ---------------------------------------------------------------------

enum { ISR_AT = 0x1000 };

struct pinned {
    struct guest_driver driver;
    struct virtio_rng rng;
};

static void pinned_init(struct pinned *p)
{
    guest_driver_init(&p->driver);
    assert_int_equal(interrupts_add_pins(&p->driver.interrupts), 0);
    assert_true(virtio_rng_init(&p->rng, &p->driver.place));
    assert_true(guest_driver_start(&p->driver, 0, 1));
}

static void pinned_deinit(struct pinned *p)
{
    virtio_served_deinit(&p->rng.served);
    guest_driver_deinit(&p->driver);
}

static void complete_a_request(struct pinned *p)
{
    guest_driver_send(&p->driver, 0, &(struct guest_buffer){1 << 20, 8, true}, 1);
    virtio_served_kicked(&p->rng.served, 0);
}

// As the VM's thread. False: it is not woken.
static bool serve(struct pinned *p)
{
    struct pollfd file = {p->driver.interrupts.pin_events, POLLIN, 0};
    bool is_woken = poll(&file, 1, 0) == 1;
    virtio_intx_work(&p->driver.interrupts);
    return is_woken;
}

static void virtio_drives_its_pin_until_the_isr_is_read(void **state)
{
    static struct pinned p;
    (void)state;
    pinned_init(&p);
    assert_false(serve(&p));
    complete_a_request(&p);
    assert_true(serve(&p));
    assert_false(serve(&p));
    assert_int_equal(p.driver.pci.lines, 1);
    assert_int_equal(guest_driver_read(&p.driver, ISR_AT, 1), 1);
    assert_int_equal(p.driver.pci.lines, 0);
    assert_int_equal(guest_driver_read(&p.driver, ISR_AT, 1), 0);

    virtio_pci_set_config(&p.rng.served.pci, 0, "x", 1);
    assert_true(serve(&p));
    assert_int_equal(p.rng.served.pci.intx.isr, 2);
    guest_driver_write(&p.driver, VIRTIO_PCI_COMMON_STATUS, 0, 1);
    assert_int_equal(p.driver.pci.lines, 0);
    assert_int_equal(guest_driver_read(&p.driver, ISR_AT, 1), 0);
    pinned_deinit(&p);
}

static void a_driver_that_polls_leaves_the_pin_low(void **state)
{
    static struct pinned p;
    const struct virtio_queue *queue = &p.rng.served.pci.queues[0];
    (void)state;
    pinned_init(&p);
    p.driver.ram.bytes[queue->available] = VRING_AVAIL_F_NO_INTERRUPT;
    assert_int_equal(eventfd_write(queue->call, 1), 0);
    assert_true(serve(&p));
    assert_int_equal(p.driver.pci.lines, 0);
    pinned_deinit(&p);
}

static void msix_bypasses_the_pin(void **state)
{
    static struct pinned p;
    const struct virtio_pci *device = &p.rng.served.pci;
    (void)state;
    pinned_init(&p);
    configure(&p.driver.pci, &device->pci, device->msix_at + PCI_MSIX_FLAGS,
              PCI_MSIX_FLAGS_ENABLE | PCI_MSIX_FLAGS_MASKALL, 2);
    complete_a_request(&p);
    assert_false(serve(&p));
    assert_int_equal(p.driver.pci.lines, 0);
    pinned_deinit(&p);
}

static void an_unseen_completion_is_saved(void **state)
{
    static struct pinned source, target;
    static uint8_t bytes[4096];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    (void)state;
    pinned_init(&source);
    pinned_init(&target);
    complete_a_request(&source);
    virtio_pci_state(&source.rng.served.pci, &saved);
    virtio_pci_state(
        &target.rng.served.pci,
        &(struct device_state){.bytes = bytes, .capacity = saved.length, .loads = true});
    assert_int_equal(target.driver.pci.lines, 1);
    assert_int_equal(guest_driver_read(&target.driver, ISR_AT, 1), 1);
    virtio_pci_call_all(&target.rng.served.pci);
    assert_false(serve(&target));
    pinned_deinit(&source);
    pinned_deinit(&target);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(sci_is_high_while_an_enabled_event_is_pending, set_up),
        cmocka_unit_test_setup(timer_interrupts_when_its_highest_bit_changes, set_up),
        cmocka_unit_test_setup(pending_events_are_saved_from_level_2_on, set_up),
        cmocka_unit_test_setup(bars_are_sized_moved_and_switched_off, set_up),
        cmocka_unit_test_setup(a_line_is_high_while_any_of_its_pins_is, set_up),
        cmocka_unit_test_setup(lines_are_routed_to_irqs, set_up),
        cmocka_unit_test_setup(a_range_takes_only_whole_accesses, set_up),
        cmocka_unit_test_setup(virtio_drives_its_pin_until_the_isr_is_read, set_up),
        cmocka_unit_test_setup(a_driver_that_polls_leaves_the_pin_low, set_up),
        cmocka_unit_test_setup(msix_bypasses_the_pin, set_up),
        cmocka_unit_test_setup(an_unseen_completion_is_saved, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
