// SPDX-License-Identifier: Apache-2.0
// The AHCI controller, one command at a time and without interrupts.
#include <linux/pci_regs.h>

#include "tests/payload/payload.h"

enum { SLOT = 1, FUNCTION = 2 << 8, IDENTITY = 0x29228086, PORTS_IMPLEMENTED = 3 };
enum { LIST = 0, INTERRUPTS = 4, COMMAND = 6, SIGNATURE = 9, QUEUED = 13, ISSUED = 14 };
enum { START = 1, DRIVE_ERROR = 1 << 30, DISK_SIGNATURE = 0x101, SECTOR = 512 };
enum { BALLAST_AT = 32 << 20, BALLAST_BYTES = 512 << 10, BALLASTS = 16 };

static volatile uint32_t header[8] __attribute__((aligned(PAGE)));
static volatile struct {
    uint32_t fis[16], packet[16];
    struct {
        uint64_t address;
        uint32_t reserved, last;
    } regions[1 + BALLASTS];
} table __attribute__((aligned(PAGE)));

static volatile uint32_t *registers;
static unsigned cdrom_port;
unsigned ahci_disk_count;

static volatile uint32_t *port_at(unsigned index)
{
    return registers + 64 + (uint64_t)32 * index;
}

void ahci_scan(void)
{
    if (registers != 0 || config_read(SLOT, FUNCTION + PCI_VENDOR_ID) != IDENTITY)
        return;
    config_write(SLOT, FUNCTION + PCI_COMMAND, PCI_COMMAND_MEMORY | PCI_COMMAND_MASTER);
    registers = (void *)(uintptr_t)config_read(SLOT, FUNCTION + PCI_BASE_ADDRESS_5);
    for (unsigned i = 0; (registers[PORTS_IMPLEMENTED] >> i & 1) != 0; i++) {
        port_at(i)[LIST] = (uint32_t)(uintptr_t)header;
        port_at(i)[COMMAND] = START;
        ahci_disk_count += port_at(i)[SIGNATURE] == DISK_SIGNATURE;
        cdrom_port = i;
    }
    header[2] = (uint32_t)(uintptr_t)&table;
    for (unsigned i = 1; i <= BALLASTS; i++) {
        table.regions[i].address = BALLAST_AT;
        table.regions[i].last = BALLAST_BYTES - 1;
    }
}

static bool execute(unsigned index, volatile void *page, bool is_queued)
{
    volatile uint32_t *port = port_at(index);
    header[0] = (1 + BALLASTS) << 16 | 5;
    table.regions[0].address = (uintptr_t)page;
    table.regions[0].last = PAGE - 1;
    port[QUEUED] = is_queued;
    port[ISSUED] = 1;
    while (port[is_queued ? QUEUED : ISSUED] != 0) {
        if ((port[INTERRUPTS] & DRIVE_ERROR) != 0) {
            port[COMMAND] = 0;
            port[INTERRUPTS] = DRIVE_ERROR;
            port[COMMAND] = START;
            return false;
        }
        __asm__ volatile("hlt");
    }
    return true;
}

// A read goes on for 8 MiB, so that most migrations find a command under way.
void ahci_transfer(unsigned disk, bool writes, uint64_t block, volatile void *page)
{
    uint32_t sectors = (PAGE + (writes ? 0 : BALLASTS * BALLAST_BYTES)) / SECTOR;
    table.fis[0] = (writes ? 0x618027 : 0x608027) | sectors << 24;
    table.fis[1] = 0x40000000 | (uint32_t)block * (PAGE / SECTOR);
    table.fis[2] = sectors >> 8 << 24;
    if (!execute(disk, page, true))
        wrong("AHCI command, at block ", block);
}

static volatile uint8_t reply[PAGE];

static bool send_packet(uint32_t first, uint32_t second, uint32_t third)
{
    table.fis[0] = 0x01a08027;
    table.packet[0] = first;
    table.packet[1] = second;
    table.packet[2] = third;
    return execute(cdrom_port, reply, false);
}

static void say_sense(void)
{
    enum { REQUEST_SENSE = 0x03, SENSE_BYTES = 18 };
    send_packet(REQUEST_SENSE, SENSE_BYTES, 0);
    say(reply[12] == 0x28 ? " changed" : reply[12] != 0x3a ? " refused" : " no medium");
}

void ahci_read_cd(uint64_t ignored)
{
    enum { READ_10 = 0x28 };
    (void)ignored;
    if (!send_packet(READ_10, 0, 1)) {
        say_sense();
        return;
    }
    reply[16] = '\0';
    say(" ");
    say((const char *)reply);
}

void ahci_use_tray(uint64_t how)
{
    enum { START_STOP = 0x1b, PREVENT_ALLOW = 0x1e };
    if (!send_packet(how < 2 ? PREVENT_ALLOW : START_STOP, (uint32_t)how, 0))
        say_sense();
}
