// SPDX-License-Identifier: Apache-2.0
// A hostile guest at the board: the RTC, the ACPI registers, the serial port, the watchdog, and the
// PCI bus with BARs, INTx lines and their routes. The script is accesses, the passing of time,
// events from outside, and states that are saved, spoiled and loaded. What must hold beside "no
// crash": the lines agree with the pins, and no timer is asked for a time beyond its device's
// longest.
#include <linux/pci_regs.h>
#include <linux/virtio_pci.h>
#include <string.h>

#include "base/check.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/interrupts.h"
#include "hypervisor/engine/native/devices/legacy/pc_power.h"
#include "hypervisor/engine/native/devices/legacy/rtc.h"
#include "hypervisor/engine/native/devices/legacy/serial.h"
#include "hypervisor/engine/native/devices/pci/pc_bridges.h"
#include "hypervisor/engine/native/devices/pci/watchdog.h"
#include "hypervisor/engine/native/devices/port_bus.h"
#include "hypervisor/engine/native/devices/power.h"
#include "hypervisor/engine/native/devices/virtio/virtio_rng.h"
#include "tests/fuzz/fuzz.h"

enum { STEPS_MAX = 256, BAR_BYTES = 32, STATE_BYTES = 4096 };
enum step { PORT, CONFIG, MEMORY, BAR_PORT, TIME, OUTSIDE, STATE, STEPS };
enum target { RTC, POWER, GPE, SERIAL, PCI, TARGETS };
enum function { BRIDGE, ISA, PM, WATCHDOG, CARD, RNG, FUNCTIONS }; // as pci.devices has them
enum event { BUTTON, SLOTS, CARD_PIN, VIRTIO_CONFIG, EVENTS };

static const char *const marks[] = {
    "an RTC interrupt", "the RTC set",  "an SCI",         "a routed INTx line",
    "an I/O BAR",       "a virtio pin", "a state loaded", NULL,
};
enum mark { RTC_RAISED, RTC_SET, SCI, ROUTED, IO_BAR, VIRTIO_PIN, LOADED };

static const uint64_t second_ns = 1000000000;

static struct world {
    uint64_t now_ns, reached;
    unsigned lines;
    struct port_bus ports;
    struct power power;
    struct rtc rtc;
    struct pc_power pc_power;
    struct serial serial;
    struct pci pci;
    struct pc_bridges bridges;
    struct watchdog watchdog;
    struct pci_device card;
    struct guest_ram ram;
    struct interrupts interrupts;
    struct virtio_rng rng;
} world;

static void reach(enum mark mark, bool is_reached)
{
    world.reached |= (uint64_t)is_reached << mark;
}

// --- the wires -----------------------------------------------------------------------------------

static uint64_t now_ns(void)
{
    return world.now_ns;
}

static int64_t real_ns(void)
{
    return (int64_t)world.now_ns;
}

static void on_nothing(void *context)
{
    (void)context;
}

static void on_byte(void *context, uint8_t byte)
{
    (void)context, (void)byte;
}

static void on_wish(void *context, enum power_wish wish)
{
    (void)context, (void)wish;
}

static void on_interrupt(void *context, bool is_high)
{
    reach(context == &world.rtc ? RTC_RAISED : SCI, is_high && context != NULL);
}

// The longest are the RTC's alarm, and a stage of the watchdog from a spoiled state.
static void on_wait(void *context, uint64_t ns)
{
    CHECK(ns <= (context == &world.watchdog ? 5000000 : 86401) * second_ns);
}

static void on_set(void *context, int64_t offset)
{
    (void)context;
    CHECK(offset > -RTC_OFFSET_MAX && offset < RTC_OFFSET_MAX);
    reach(RTC_SET, true);
}

static void on_line(void *context, unsigned line, bool is_high)
{
    (void)context;
    CHECK(line < PCI_LINES && (world.lines >> line & 1) != is_high);
    world.lines ^= 1U << line;
}

static void on_bar_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    (void)context;
    CHECK(offset < BAR_BYTES && size <= BAR_BYTES - offset);
    memset(bytes, 0, size);
}

static void on_bar_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    (void)context, (void)bytes;
    CHECK(offset < BAR_BYTES && size <= BAR_BYTES - offset);
}

static const struct port_device port_devices[TARGETS] = {
    [RTC] = {0x70, RTC_PORTS, &world.rtc, rtc_read, rtc_write},
    [POWER] = {0x600, PC_POWER_PORTS, &world.pc_power, pc_power_read, pc_power_write},
    [GPE] = {0x60c, PC_POWER_GPE_PORTS, &world.pc_power, pc_power_gpe_read, pc_power_gpe_write},
    [SERIAL] = {0x3f8, SERIAL_PORTS, &world.serial, serial_read, serial_write},
    [PCI] = {PCI_PORT_ADDRESS, PCI_PORTS, &world.pci, pci_port_read, pci_port_write},
};

static void build_bus(void)
{
    struct pci *pci = &world.pci;
    pci_init(pci);
    pci->interrupt = on_line;
    pci->power = &world.power;
    pc_bridges_init(&world.bridges, pci);
    pc_bridges_add_routes(&world.bridges, on_nothing, NULL);
    watchdog_init(&world.watchdog, pci,
                  &(struct watchdog_wires){on_wait, on_nothing, &world.watchdog});
    pci_add_optional(pci, &world.card, &(struct pci_identity){.vendor = 1}, PCI_FUNCTION_AHCI);
    pci_add_bar(pci, &world.card, 0,
                &(struct pci_bar){BAR_BYTES, false, false, on_bar_read, on_bar_write});
    pci_add_bar(pci, &world.card, 1,
                &(struct pci_bar){BAR_BYTES, true, false, on_bar_read, on_bar_write});
    pci_add_pin(&world.card, 1);
    interrupts_init(&world.interrupts, -1, false); // fails for lack of KVM, and is usable
    CHECK(interrupts_add_pins(&world.interrupts) == 0);
    CHECK(virtio_rng_init(&world.rng, &(struct virtio_place){.machine = -1,
                                                             .pci = pci,
                                                             .interrupts = &world.interrupts,
                                                             .ram = &world.ram}));
    // Without KVM an eventfd cannot be connected, so MSI-X stays off.
    world.rng.served.pci.pci.writable[world.rng.served.pci.msix_at + PCI_MSIX_FLAGS + 1] = 0;
}

static void build(void)
{
    static const struct serial_wires serial_wires = {on_byte, on_interrupt, on_nothing, NULL};
    memset(&world, 0, sizeof(world));
    world.now_ns = 1797898182 * second_ns;
    world.power = (struct power){on_wish, NULL};
    CHECK(guest_ram_init(&world.ram, 2 << 20, 0, GUEST_PAGES_SMALL) == 0);
    rtc_init(&world.rtc, real_ns);
    rtc_connect(&world.rtc, &(struct rtc_wires){on_interrupt, on_wait, on_set, &world.rtc}, 0);
    pc_power_init(&world.pc_power, &world.power, now_ns);
    pc_power_connect(&world.pc_power,
                     &(struct pc_power_wires){on_interrupt, on_wait, &world.pc_power});
    serial_init(&world.serial, &serial_wires);
    port_bus_init(&world.ports);
    for (unsigned i = 0; i < TARGETS; i++)
        port_bus_add(&world.ports, &port_devices[i]);
    build_bus();
}

// --- the steps -----------------------------------------------------------------------------------

struct access {
    enum step step;
    uint8_t which; // a target, a function, or an event
    bool writes;
    unsigned size;
    uint16_t offset;
    uint8_t bytes[8];
};

// In a script: step, which, writes | size, offset, four bytes.
enum { STEP_BYTES = 9 };

static struct access take_access(struct fuzz_script *script)
{
    struct access access = {.step = fuzz_take_byte(script) % STEPS};
    access.which = fuzz_take_byte(script);
    uint8_t form = fuzz_take_byte(script);
    access.writes = (form & 0x80) != 0;
    access.size = 1U << (form & 3);
    access.offset = fuzz_take_u16(script);
    fuzz_take(script, access.bytes, 4);
    return access;
}

static void access_port(struct access *a)
{
    const struct port_device *device = &port_devices[a->which % TARGETS];
    uint16_t port = (uint16_t)(device->first + a->offset % device->count);
    unsigned size = a->size > 4 ? 4 : a->size;
    if (a->writes)
        port_bus_write(&world.ports, port, a->bytes, size);
    else
        port_bus_read(&world.ports, port, a->bytes, size);
}

static void access_memory(struct access *a)
{
    const struct pci_device *device = world.pci.devices[a->which % FUNCTIONS];
    uint64_t address = a->step == CONFIG       ? PCI_ECAM_ADDRESS + (uint64_t)device->place * 4096
                       : device == &world.card ? pci_bar_address(device, 0)
                                               : pci_memory_address(device);
    if (a->writes)
        pci_write(&world.pci, address + a->offset, a->bytes, a->size);
    else
        pci_read(&world.pci, address + a->offset, a->bytes, a->size);
}

static void access_bar_port(struct access *a)
{
    reach(IO_BAR, a->writes ? pci_io_write(&world.pci, a->offset, a->bytes, a->size)
                            : pci_io_read(&world.pci, a->offset, a->bytes, a->size));
}

// From 1 ns to 39 hours, forward or back. Timers may fire at any time.
static void pass_time(const struct access *a)
{
    uint64_t ns = (uint64_t)a->offset << (a->which % 32);
    world.now_ns += a->writes ? -ns : ns;
    rtc_expire(&world.rtc);
    pc_power_expire(&world.pc_power);
    watchdog_expire(&world.watchdog);
}

static void act_from_outside(const struct access *a)
{
    enum event event = a->which % EVENTS;
    if (event == BUTTON)
        pc_power_press_button(&world.pc_power);
    else if (event == SLOTS)
        pc_power_signal(&world.pc_power, PC_POWER_GPE_SLOTS);
    else if (event == CARD_PIN)
        pci_set_pin(&world.pci, &world.card, a->writes);
    else
        virtio_pci_set_config(&world.rng.served.pci, 0, a->bytes, 1);
}

static void pass_state(struct device_state *state)
{
    rtc_state(&world.rtc, state);
    pc_power_state(&world.pc_power, state);
    serial_state(&world.serial, state);
    watchdog_state(&world.watchdog, state);
    pci_state(&world.pci, state);
    for (unsigned i = 0; i < RNG; i++)
        pci_device_state(world.pci.devices[i], state);
    pci_set_pin(&world.pci, &world.card, false);
    virtio_pci_state(&world.rng.served.pci, state);
}

static void save_and_load(const struct access *a)
{
    static uint8_t bytes[STATE_BYTES];
    struct device_state state = {.bytes = bytes, .capacity = sizeof(bytes)};
    pass_state(&state);
    CHECK(!state.is_cut);
    if (a->writes)
        memcpy(bytes + a->offset % (state.length - a->size), a->bytes, a->size);
    state = (struct device_state){.bytes = bytes, .capacity = state.length, .loads = true};
    pass_state(&state);
    reach(LOADED, !state.is_cut);
}

static void check_lines(void)
{
    unsigned lines = 0;
    for (unsigned i = 0; i < FUNCTIONS; i++) {
        const struct pci_device *device = world.pci.devices[i];
        bool is_high = (device->config[PCI_STATUS] & PCI_STATUS_INTERRUPT) != 0 &&
                       (device->config[PCI_COMMAND + 1] & PCI_COMMAND_INTX_DISABLE >> 8) == 0;
        lines |= (unsigned)is_high << pci_line(device->place / 8, 1);
        reach(VIRTIO_PIN, is_high && i == RNG);
    }
    CHECK(lines == world.lines);
    unsigned irqs = pc_bridges_route(&world.bridges, lines);
    CHECK((irqs & (1 | 1 << RTC_INTERRUPT)) == 0);
    reach(ROUTED, irqs != 0);
}

static void take_step(struct access *access)
{
    if (access->step == PORT)
        access_port(access);
    else if (access->step == CONFIG || access->step == MEMORY)
        access_memory(access);
    else if (access->step == BAR_PORT)
        access_bar_port(access);
    else if (access->step == TIME)
        pass_time(access);
    else if (access->step == OUTSIDE)
        act_from_outside(access);
    else
        save_and_load(access);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    struct fuzz_script script = {bytes, length};
    build();
    for (unsigned i = 0; i < STEPS_MAX && script.left > 0; i++) {
        struct access access = take_access(&script);
        take_step(&access);
        virtio_intx_work(&world.interrupts);
        check_lines();
    }
    virtio_served_deinit(&world.rng.served);
    interrupts_deinit(&world.interrupts);
    guest_ram_deinit(&world.ram);
    port_bus_deinit(&world.ports);
    return world.reached;
}

// --- seeds ---------------------------------------------------------------------------------------

static size_t seed(unsigned number, uint8_t *bytes)
{
    enum { SEED_STEPS = 4, BYTE = 0x80, WORD = 0x81 };
    static const uint8_t seeds[][SEED_STEPS][STEP_BYTES] = {
        {{PORT, RTC, WORD, 0, 0, 11, 0x72},
         {TIME, 20, 0, 0, 16},
         {PORT, RTC, BYTE, 0, 0, 12},
         {PORT, RTC, 0, 1}},
        {{PORT, RTC, WORD, 0, 0, 10, 0x70},
         {PORT, RTC, WORD, 0, 0, 9, 0x31},
         {PORT, RTC, WORD, 0, 0, 10, 0x26},
         {STATE}},
        {{PORT, POWER, WORD, 2, 0, 1, 1},
         {PORT, GPE, BYTE, 2, 0, 2},
         {OUTSIDE, BUTTON},
         {OUTSIDE, SLOTS}},
        {{CONFIG, ISA, BYTE, PC_BRIDGES_ROUTES_AT, 0, 10},
         {OUTSIDE, CARD_PIN, BYTE},
         {BAR_PORT, 0, BYTE, 0, PCI_IO_FIRST >> 8},
         {MEMORY, CARD}},
        {{MEMORY, RNG, BYTE, VIRTIO_PCI_COMMON_STATUS, 0, 7},
         {OUTSIDE, VIRTIO_CONFIG},
         {STATE},
         {MEMORY, RNG, 0, 0, 0x10}},
        {{MEMORY, WATCHDOG, BYTE, 12, 0, 0x80},
         {MEMORY, WATCHDOG, BYTE, 12, 0, 0x86},
         {MEMORY, WATCHDOG, BYTE},
         {CONFIG, WATCHDOG, BYTE, 0x68, 0, 2}},
    };
    if (number >= sizeof(seeds) / sizeof(seeds[0]))
        return 0;
    memcpy(bytes, seeds[number], sizeof(seeds[number]));
    return sizeof(seeds[number]);
}

const struct fuzz_target fuzz_target = {"board", run, seed, marks};
