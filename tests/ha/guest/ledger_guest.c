// SPDX-License-Identifier: Apache-2.0
// A guest that boots within milliseconds and writes the ledger of ledger.h every PAUSE_MS. It
// prints "started", then "acked REGION NAME COUNT" after each flushed entry. It obeys the power
// button, and these keys on the serial port: o powers off, p panics, w hangs with the watchdog on.
#include <linux/pci_regs.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_ids.h>

#include "tests/ha/guest/ledger.h"
#include "tests/payload/payload.h"

#ifndef PAUSE_MS
#define PAUSE_MS 500
#endif

enum {
    SERIAL = 0x3f8,
    SERIAL_STATUS = SERIAL + 5,
    PANIC_PORT = 0x505,
    BUTTON_STATUS = 0x601,
    SLEEP_CONTROL = 0x620,
    SLEEP_OFF = 1 << 5 | 5 << 2,
    TIMER_COUNT = 0x380,
    NS_PER_MS = 1000000,
    DECIMAL = 10,
};

// The Intel 6300ESB.
enum { WATCHDOG_ID = 0x25ab8086, WATCHDOG_LOCK = 0x68, WATCHDOG_RELOAD = 3, WATCHDOG_ON = 2 };
enum { WATCHDOG_KEY_1 = 0x80, WATCHDOG_KEY_2 = 0x86 };
#define WATCHDOG_WINDOW 0xf0400000U

static volatile union {
    struct ledger_entry entry;
    uint8_t bytes[LEDGER_SECTOR_BYTES];
} sector;

void say(const char *text)
{
    for (; *text != '\0'; text++)
        port_write(SERIAL, (uint8_t)*text);
}

void say_number(const char *before, uint64_t number)
{
    uint64_t place = 1;
    say(before);
    while (number / place >= DECIMAL)
        place *= DECIMAL;
    for (; place > 0; place /= DECIMAL)
        port_write(SERIAL, (uint8_t)('0' + number / place % DECIMAL));
}

_Noreturn static void hang(void)
{
    processor_stop_ticks();
    for (;;)
        __asm__ volatile("hlt");
}

static void request(uint32_t type, uint64_t position)
{
    static struct virtio_blk_outhdr header;
    static volatile uint8_t status;
    struct queue *queue = virtio_find(VIRTIO_ID_BLOCK)->queues;
    unsigned count = 0;
    header = (struct virtio_blk_outhdr){.type = type, .sector = position};
    status = VIRTIO_BLK_S_UNSUPP;
    queue_put(queue, count++, &header, sizeof(header), VRING_DESC_F_NEXT);
    if (type != VIRTIO_BLK_T_FLUSH)
        queue_put(queue, count++, &sector, sizeof(sector),
                  VRING_DESC_F_NEXT | (type == VIRTIO_BLK_T_IN ? VRING_DESC_F_WRITE : 0));
    queue_put(queue, count, &status, 1, VRING_DESC_F_WRITE);
    queue_submit(queue);
    queue_wait(queue);
    if (status != VIRTIO_BLK_S_OK) {
        say("error: a request has failed\n");
        hang();
    }
}

// Of `limit` sectors, `stride` apart, a prefix is in use.
static uint64_t count_used(uint64_t first, uint64_t stride, uint64_t limit)
{
    uint64_t used = 0;
    while (used < limit) {
        uint64_t middle = (used + limit) / 2;
        request(VIRTIO_BLK_T_IN, first + middle * stride);
        if (sector.entry.boot != 0)
            used = middle + 1;
        else
            limit = middle;
    }
    return used;
}

static void start_watchdog(void)
{
    volatile uint32_t *registers = (volatile uint32_t *)WATCHDOG_WINDOW;
    unsigned slot = 0;
    while (slot < SLOTS - 1 && config_read(slot, PCI_VENDOR_ID) != WATCHDOG_ID)
        slot++;
    config_write(slot, PCI_BASE_ADDRESS_0, WATCHDOG_WINDOW);
    config_write(slot, PCI_COMMAND, PCI_COMMAND_MEMORY);
    for (unsigned stage = 0; stage < 2; stage++) {
        registers[WATCHDOG_RELOAD] = WATCHDOG_KEY_1;
        registers[WATCHDOG_RELOAD] = WATCHDOG_KEY_2;
        registers[stage] = 1;
    }
    config_write(slot, WATCHDOG_LOCK, WATCHDOG_ON);
}

static void obey(void)
{
    uint8_t key = (port_read(SERIAL_STATUS) & 1) != 0 ? port_read(SERIAL) : 0;
    if (key == 'o' || port_read(BUTTON_STATUS) == 1)
        port_write(SLEEP_CONTROL, SLEEP_OFF);
    else if (key == 'p')
        port_write(PANIC_PORT, 1);
    else if (key == 'w')
        start_watchdog();
    else
        return;
    hang();
}

_Noreturn void payload_main(void);

_Noreturn void payload_main(void)
{
    processor_start();
    *(volatile uint32_t *)(LOCAL_APIC + TIMER_COUNT) = PAUSE_MS * NS_PER_MS;
    say("started\n");
    virtio_scan();
    uint64_t region = count_used(0, LEDGER_REGION_SECTORS, LEDGER_REGIONS);
    uint64_t first = region * LEDGER_REGION_SECTORS, boot = (uint32_t)__builtin_ia32_rdtsc() | 1;
    uint64_t earlier =
        region > 0 ? count_used(first - LEDGER_REGION_SECTORS, 1, LEDGER_REGION_SECTORS) : 0;
    for (uint64_t number = 1; number <= LEDGER_REGION_SECTORS; number++) {
        sector.entry.boot = boot;
        sector.entry.number = number;
        sector.entry.earlier = earlier;
        sector.entry.sum = boot + number + earlier + LEDGER_SALT;
        request(VIRTIO_BLK_T_OUT, first + number - 1);
        request(VIRTIO_BLK_T_FLUSH, 0);
        say_number("acked ", region);
        say_number(" ", boot);
        say_number(" ", number);
        say("\n");
        for (uint64_t tick = ticks; ticks == tick;)
            __asm__ volatile("hlt");
        obey();
    }
    say("error: the region is full\n");
    hang();
}
