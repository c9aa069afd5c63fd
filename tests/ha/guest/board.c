// SPDX-License-Identifier: Apache-2.0
#include "tests/ha/guest/board.h"

#include <linux/pci_regs.h>

#include "tests/payload/payload.h"

enum { SERIAL = 0x3f8, SERIAL_STATUS = SERIAL + 5, PANIC_PORT = 0x505, CONFIG_DATA = 0xcfc };
enum { TIMER_COUNT = 0x380, NS_PER_MS = 1000000 };

// ACPI's PM1 registers, which QEMU takes only as words, and the compact engine's sleep register.
enum { PM_STATUS = 0x600, PM_ENABLE = 0x602, PM_CONTROL = 0x604 };
enum { PM_BUTTON = 1 << 8, PM_OFF = 1 << 13 };
enum { SLEEP_CONTROL = 0x620, SLEEP_ENABLE = 1 << 5, SLEEP_OFF = 5 << 2 };

enum {
    LPC_SLOT = 31,
    LPC_ID = 0x29188086,
    LPC_PM_BASE = 0x40,
    LPC_ACPI = 0x44,
    LPC_ACPI_ON = 0x80
};
enum { BRIDGE_ID = 0x00011b36, BRIDGE_TO_BUS_1 = 0x010100 };
#define BRIDGE_WINDOW 0xf010f000U // 2 MiB from 0xf0000000, where virtio.c puts the devices

// ACPI hot-plug: QEMU's event and registers (docs/specs/acpi_pci_hotplug), and the compact
// engine's.
enum { GPE_STATUS = 0x620, GPE_HOTPLUG = 1 << 1 };
enum { HOTPLUG_DOWN = 0xcc4, HOTPLUG_EJECT = 0xcc8, HOTPLUG_BUS = 0xcd0, HOTPLUG_BRIDGE = 0 };
enum { SLOTS_PORT = 0x630, SLOTS_A_PORT = 8 };

// The Intel 6300ESB.
enum { WATCHDOG_ID = 0x25ab8086, WATCHDOG_LOCK = 0x68, WATCHDOG_RELOAD = 3, WATCHDOG_ON = 2 };
enum { WATCHDOG_KEY_1 = 0x80, WATCHDOG_KEY_2 = 0x86 };
#define WATCHDOG_WINDOW 0xf0400000U

static bool is_q35;

static void word_write(uint16_t port, uint16_t value)
{
    __asm__ volatile("outw %0, %1" : : "a"(value), "d"(port));
}

static uint16_t word_read(uint16_t port)
{
    uint16_t value;
    __asm__ volatile("inw %1, %0" : "=a"(value) : "d"(port));
    return value;
}

static void long_write(uint16_t port, uint32_t value)
{
    __asm__ volatile("outl %0, %1" : : "a"(value), "d"(port));
}

static uint32_t long_read(uint16_t port)
{
    uint32_t value;
    __asm__ volatile("inl %1, %0" : "=a"(value) : "d"(port));
    return value;
}

static unsigned find_slot(uint32_t id)
{
    unsigned slot = 0;
    while (slot < SLOTS - 1 && config_read(slot, PCI_VENDOR_ID) != id)
        slot++;
    return slot;
}

static void start_q35(void)
{
    unsigned bridge = find_slot(BRIDGE_ID);
    config_write(LPC_SLOT, LPC_PM_BASE, PM_STATUS | 1);
    config_write(LPC_SLOT, LPC_ACPI, LPC_ACPI_ON);
    word_write(PM_ENABLE, PM_BUTTON);
    config_write(bridge, PCI_PRIMARY_BUS, BRIDGE_TO_BUS_1);
    config_write(bridge, PCI_MEMORY_BASE, BRIDGE_WINDOW);
    config_write(bridge, PCI_COMMAND, PCI_COMMAND_MEMORY | PCI_COMMAND_MASTER);
    pci_bus = 1;
}

bool board_is_q35(void)
{
    return is_q35;
}

void board_start(unsigned tick_ms)
{
    is_q35 = config_read(LPC_SLOT, PCI_VENDOR_ID) == LPC_ID;
    if (is_q35)
        start_q35();
    processor_start();
    *(volatile uint32_t *)(LOCAL_APIC + TIMER_COUNT) = tick_ms * NS_PER_MS;
}

void board_rest(void)
{
    for (uint64_t tick = ticks; ticks == tick;)
        __asm__ volatile("hlt");
    if (is_q35 ? (word_read(PM_STATUS) & PM_BUTTON) != 0 : port_read(PM_STATUS + 1) == 1)
        board_power_off();
}

uint32_t board_take_eject_requests(void)
{
    uint32_t slots = 0;
    if (!is_q35) {
        for (unsigned port = 0; port < SLOTS / SLOTS_A_PORT; port++)
            slots |= (uint32_t)port_read((uint16_t)(SLOTS_PORT + port)) << port * SLOTS_A_PORT;
    } else if ((port_read(GPE_STATUS) & GPE_HOTPLUG) != 0) {
        port_write(GPE_STATUS, GPE_HOTPLUG);
        long_write(HOTPLUG_BUS, HOTPLUG_BRIDGE);
        slots = long_read(HOTPLUG_DOWN);
    }
    return slots;
}

void board_eject(unsigned slot)
{
    if (is_q35)
        long_write(HOTPLUG_EJECT, 1U << slot);
    else
        port_write((uint16_t)(SLOTS_PORT + slot / SLOTS_A_PORT),
                   (uint8_t)(1 << slot % SLOTS_A_PORT));
}

uint8_t board_read_serial(void)
{
    return (port_read(SERIAL_STATUS) & 1) != 0 ? port_read(SERIAL) : 0;
}

void board_write_serial(uint8_t byte)
{
    port_write(SERIAL, byte);
}

void say(const char *text)
{
    for (; *text != '\0'; text++)
        board_write_serial((uint8_t)*text);
}

void board_hang(void)
{
    processor_stop_ticks();
    for (;;)
        __asm__ volatile("hlt");
}

void board_power_off(void)
{
    if (is_q35)
        word_write(PM_CONTROL, PM_OFF);
    else
        port_write(SLEEP_CONTROL, SLEEP_ENABLE | SLEEP_OFF);
    board_hang();
}

void board_panic(void)
{
    port_write(PANIC_PORT, 1);
    board_hang();
}

void board_starve_watchdog(void)
{
    volatile uint32_t *registers = (volatile uint32_t *)WATCHDOG_WINDOW;
    pci_bus = 0;
    unsigned slot = find_slot(WATCHDOG_ID);
    config_write(slot, PCI_BASE_ADDRESS_0, WATCHDOG_WINDOW);
    config_write(slot, PCI_COMMAND, PCI_COMMAND_MEMORY);
    for (unsigned stage = 0; stage < 2; stage++) {
        registers[WATCHDOG_RELOAD] = WATCHDOG_KEY_1;
        registers[WATCHDOG_RELOAD] = WATCHDOG_KEY_2;
        registers[stage] = 1;
    }
    config_read(slot, WATCHDOG_LOCK); // selects it: QEMU takes only a single byte there
    port_write(CONFIG_DATA, WATCHDOG_ON);
    board_hang();
}
