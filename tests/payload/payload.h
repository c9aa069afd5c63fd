// SPDX-License-Identifier: Apache-2.0
// The payload: a guest that is ready within milliseconds also where KVM only interprets it. It
// keeps patterns in memory and on its disks, and says "WRONG" and what when one is not as it left
// it. Orders come as lines on the serial port (main.c); it answers on the same.
#pragma once

#include <linux/virtio_pci.h>
#include <linux/virtio_ring.h>
#include <stdbool.h>
#include <stdint.h>

enum { PAGE = 4096 };

#ifndef PAYLOAD_TICK_MS
#define PAYLOAD_TICK_MS 1
#endif

// --- processor.c ---------------------------------------------------------------------------------

enum { VECTOR_TIMER = 32, VECTOR_DEVICE = 33, LOCAL_APIC = 0xfee00000 };
enum { VECTOR_MESSAGE = 60, VECTOR_DIRECT_TIMER, VECTOR_IPI, VECTORS };

extern volatile uint64_t ticks, device_interrupts;

void port_write(uint16_t port, uint8_t value);
uint8_t port_read(uint16_t port);
// Interrupts, the clock, and a tick every PAYLOAD_TICK_MS.
void processor_start(void);
void processor_stop_ticks(void);
void processor_handle(unsigned vector, uintptr_t handler);
// kvm-clock.
uint64_t clock_ns(void);

// Inline, because interrupt handlers cannot call functions.
__attribute__((always_inline)) static inline void msr_write(uint32_t index, uint64_t value)
{
    __asm__ volatile("wrmsr"
                     :
                     : "c"(index), "a"((uint32_t)value), "d"((uint32_t)(value >> 32))
                     : "memory");
}

static inline uint64_t msr_read(uint32_t index)
{
    uint32_t low, high;
    __asm__ volatile("rdmsr" : "=a"(low), "=d"(high) : "c"(index));
    return (uint64_t)high << 32 | low;
}

// --- features.c and hyperv.c: orders ------------------------------------------------------------

void features_say_leaf(uint64_t subleaf_and_leaf);
void features_say_msr(uint64_t index);
void hyperv_start(uint64_t ignored);
void hyperv_report(uint64_t ignored);

// --- main.c --------------------------------------------------------------------------------------

void say(const char *text);
void say_number(const char *before, uint64_t number);
void wrong(const char *what, uint64_t number);

// --- inventory.c ---------------------------------------------------------------------------------

// Says in hexadecimal what the guest has: CPUID, the PCI bus, or the files of fw_cfg.
void inventory_processor(uint64_t ignored);
void inventory_bus(uint64_t ignored);
void inventory_firmware(uint64_t ignored);
// The same for the functions on the root bus and behind QEMU's bridge, as BUS:SLOT.FUNCTION=WORDS
// with so many words of each configuration.
void inventory_functions(uint64_t words);
// Only the ACPI and SMBIOS tables without their padding, the boot order, or the VM generation ID.
void inventory_tables(uint64_t ignored);
void inventory_boot_order(uint64_t ignored);
void inventory_generation(uint64_t ignored);

// --- virtio.c ------------------------------------------------------------------------------------

enum { QUEUE_SIZE = 4, QUEUES = 2, SLOTS = 32 };

// One request at a time. The used ring has a page for itself: only the device's log tells of it.
struct queue {
    struct vring_desc descriptors[QUEUE_SIZE];
    struct {
        uint16_t flags, index, ring[QUEUE_SIZE + 1];
    } available;
    volatile uint16_t *notify;
    volatile struct {
        uint16_t flags, index;
        struct vring_used_elem ring[QUEUE_SIZE + 1];
    } used __attribute__((aligned(PAGE)));
};

struct device {
    uint16_t id; // VIRTIO_ID_*; 0: the slot has none that is driven
    volatile struct virtio_pci_common_cfg *common;
    volatile uint8_t *config;
    struct queue queues[QUEUES];
};

extern struct device devices[SLOTS];
extern unsigned pci_bus; // of all slots here

uint32_t config_read(unsigned slot, unsigned offset);
void config_write(unsigned slot, unsigned offset, uint32_t value);
// Of a virtio device that nothing drives: the word `index` of the features that it offers.
uint32_t virtio_offered(unsigned slot, uint32_t index);
// True if the slots of the VM are behind a bridge, as on QEMU. That is then ready as bus 1.
bool virtio_open_bridge(void);
// At its start, on either engine.
void virtio_write_first_disk(const void *bytes, uint32_t length);
// Says whether the first disk answers a request while it is no bus master, and once it is one
// again.
void virtio_try_without_mastering(uint64_t ignored);
// For a driver with queues of its own.
void virtio_drive(unsigned slot, struct queue *queues, uint16_t queue_count, uint32_t features);
// Whether the device has announced a change of its configuration since the first call.
bool virtio_has_news(struct device *device);
// Drives what has come to the bus, and forgets what has gone.
void virtio_scan(void);
// The first one of a kind; NULL: there is none.
struct device *virtio_find(uint16_t id);
// Descriptor `index` of the next request.
void queue_put(struct queue *queue, unsigned index, const volatile void *bytes, uint32_t length,
               uint16_t flags);
void queue_submit(struct queue *queue);
bool queue_is_idle(const struct queue *queue);
void queue_wait(const struct queue *queue);

// --- ahci.c --------------------------------------------------------------------------------------

extern unsigned ahci_disk_count;

void ahci_scan(void);
// One page, with a queued command. The disk has at least 9 MiB, in sectors of 512 bytes.
void ahci_transfer(unsigned disk, bool writes, uint64_t block, volatile void *page);
// Says the text that the CD begins with, or "changed" or "no medium".
void ahci_read_cd(uint64_t ignored);
// 0: unlock; 1: lock; 2: open; 3: close.
void ahci_use_tray(uint64_t how);

// --- patterns.c ----------------------------------------------------------------------------------

struct patterns {
    uint64_t page_count; // that count; 0: none does
    uint64_t sweeps;     // over all of them
    bool writes;         // to the disks
    uint64_t records;    // that each disk has been given, and has given back
    uint64_t longest_io_ns;
};

extern struct patterns patterns;

// A little more of both.
void patterns_step(void);

// --- screen.c ------------------------------------------------------------------------------------

// 640 x 480 pixels of 32 bits, and an absolute pointer.
void screen_start(uint64_t ignored);
// The first pixels of the top line through the VGA's window, and of the bottom line directly.
void screen_paint(uint64_t color);
// Moves the frame buffer to the address with this top byte.
void screen_move(uint64_t top_byte);
// What has come since the last time: scan codes; buttons,x,y.
void screen_tell_keys(uint64_t ignored);
void screen_tell_pointer(uint64_t ignored);

// --- nvram.c: orders for a VM with --uefi and --tpm ----------------------------------------------

// Probes the flash, and starts the TPM.
void nvram_start(uint64_t ignored);
// Advances a counter in the flash, one in the TPM's NV memory, and a PCR; then says all three.
void nvram_count(uint64_t times);
// 0: only begins to increment the TPM's counter. 1: waits for that, and says the response code.
void nvram_increment(uint64_t waits);
// Whether each nvram_step counts once.
void nvram_keep_counting(uint64_t does);
void nvram_step(void);
