// SPDX-License-Identifier: Apache-2.0
#include <linux/pci_regs.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_ids.h>

#include "tests/ha/guest/board.h"
#include "tests/ha/guest/tenant.h"
#include "tests/ha/guest/writer.h"
#include "tests/payload/payload.h"

enum { TICK_MS = 100, BEAT_TICKS = 5, BOOT_TICKS = 20 };
enum { FIRST_DISK_SLOT = 8, FIRST_NIC_SLOT = 24, SECTORS_A_MIB = 2048, ABSENT = 0xffff };
enum { SECTOR_WORDS = LEDGER_SECTOR_BYTES / sizeof(uint64_t) };
enum { MARK_SECTOR = LEDGER_REGIONS * LEDGER_REGION_SECTORS - 1 };

// A write to a further disk. The guest does not wait for it, because the disk may be pulled out.
static struct stamp {
    _Alignas(LEDGER_SECTOR_BYTES) uint64_t sector[SECTOR_WORDS];
    struct virtio_blk_outhdr header;
    volatile uint8_t status;
} stamps[FIRST_NIC_SLOT];

static _Alignas(LEDGER_SECTOR_BYTES) uint64_t mark[SECTOR_WORDS];
static uint64_t beat;
static uint32_t to_eject;

bool tenant_is_frozen(void)
{
    return mark[0] != 0;
}

void tenant_set_frozen(bool is_to_be)
{
    mark[0] = is_to_be;
    writer_write(MARK_SECTOR, mark);
}

static bool is_present(unsigned slot)
{
    return (config_read(slot, PCI_VENDOR_ID) & ABSENT) != ABSENT;
}

static bool is_busy(unsigned slot)
{
    return devices[slot].id == VIRTIO_ID_BLOCK && !queue_is_idle(devices[slot].queues);
}

static void release_devices(void)
{
    to_eject |= board_take_eject_requests();
    for (unsigned slot = FIRST_DISK_SLOT; to_eject != 0 && slot < SLOTS; slot++) {
        if ((to_eject >> slot & 1) == 0 || (is_present(slot) && is_busy(slot)))
            continue;
        board_eject(slot);
        devices[slot].id = 0;
        to_eject &= ~(1U << slot);
    }
}

// A device that does not decode its memory has replaced the one that was driven in its slot.
static void drive_devices(void)
{
    for (unsigned slot = FIRST_DISK_SLOT; slot < SLOTS; slot++) {
        if (devices[slot].id != 0 && (config_read(slot, PCI_COMMAND) & PCI_COMMAND_MEMORY) == 0)
            devices[slot].id = 0;
    }
    virtio_scan();
}

static void write_stamp(unsigned slot)
{
    struct stamp *stamp = &stamps[slot];
    struct queue *queue = devices[slot].queues;
    if (queue->available.index > 0 && stamp->status != VIRTIO_BLK_S_OK)
        say("error: a write to a further disk has failed\n");
    stamp->sector[0] = writer_get_region();
    stamp->sector[1] = beat;
    stamp->header.type = VIRTIO_BLK_T_OUT;
    queue_put(queue, 0, &stamp->header, sizeof(stamp->header), VRING_DESC_F_NEXT);
    queue_put(queue, 1, stamp->sector, sizeof(stamp->sector), VRING_DESC_F_NEXT);
    queue_put(queue, 2, &stamp->status, 1, VRING_DESC_F_WRITE);
    queue_submit(queue);
}

static void report(void)
{
    unsigned nics = 0;
    for (unsigned slot = FIRST_NIC_SLOT; slot < SLOTS; slot++)
        nics += is_present(slot);
    writer_print_number("state ", writer_get_region());
    writer_print_number(" ", beat);
    writer_print_number(tenant_is_frozen() ? " frozen " : " thawed ", nics);
    for (unsigned slot = FIRST_DISK_SLOT + 1; slot < FIRST_NIC_SLOT; slot++) {
        if (devices[slot].id == VIRTIO_ID_BLOCK)
            writer_print_number(" ", *(volatile uint32_t *)devices[slot].config / SECTORS_A_MIB);
    }
    say("\n");
}

static void live_one_beat(void)
{
    for (unsigned tick = 0; tick < BEAT_TICKS; tick++) {
        board_rest();
        agent_serve();
        release_devices();
    }
    beat++;
    drive_devices();
    for (unsigned slot = FIRST_DISK_SLOT + 1; slot < FIRST_NIC_SLOT; slot++) {
        if (devices[slot].id == VIRTIO_ID_BLOCK && !is_busy(slot) && !tenant_is_frozen())
            write_stamp(slot);
    }
    report();
}

void writer_rest(void)
{
    do
        live_one_beat();
    while (tenant_is_frozen());
}

void payload_main(void)
{
    board_start(TICK_MS);
    say("started\n");
    while (ticks < BOOT_TICKS)
        __asm__ volatile("hlt");
    // Like Linux, it misses a request that QEMU has made before it was ready for one.
    if (board_is_q35())
        board_take_eject_requests();
    agent_start();
    virtio_scan();
    tenant_set_frozen(false);
    writer_run((uint32_t)__builtin_ia32_rdtsc());
}
