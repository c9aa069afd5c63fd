// SPDX-License-Identifier: Apache-2.0
// Devices of virtio 1.2 on the PCI bus (4.1), found by their capabilities.
#include <linux/pci_regs.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ids.h>
#include <stddef.h>

#include "tests/payload/payload.h"

enum { VENDOR = 0x1af4, DEVICE_BASE = 0x1040, WINDOW = 0xf0000000, WINDOW_BYTES = 0x10000 };

enum { TRANSITIONAL_DISK = 0x10011af4, BAR_BYTES = 0x2000 };

struct device devices[SLOTS];
unsigned pci_bus;

static void select_word(unsigned slot, unsigned offset)
{
    uint32_t address = 1u << 31 | pci_bus << 16 | slot << 11 | offset;
    __asm__ volatile("outl %0, %w1" : : "a"(address), "d"(0xcf8));
}

uint32_t config_read(unsigned slot, unsigned offset)
{
    uint32_t value;
    select_word(slot, offset);
    __asm__ volatile("inl %w1, %0" : "=a"(value) : "d"(0xcfc));
    return value;
}

void config_write(unsigned slot, unsigned offset, uint32_t value)
{
    select_word(slot, offset);
    __asm__ volatile("outl %0, %w1" : : "a"(value), "d"(0xcfc));
}

// Where it stands in the configuration. `type`: of one of virtio's.
static unsigned find_capability(unsigned slot, uint8_t id, uint8_t type)
{
    unsigned at = config_read(slot, PCI_CAPABILITY_LIST) & 0xff;
    while (at != 0) {
        uint32_t head = config_read(slot, at);
        if ((head & 0xff) == id && (id != PCI_CAP_ID_VNDR || head >> 24 == type))
            break;
        at = head >> 8 & 0xff;
    }
    return at;
}

// The compact engine's devices have only BAR 0. QEMU's have 4 KiB in BAR 1 and 16 KiB in BAR 4.
static uint8_t *memory_of(unsigned slot, unsigned bar)
{
    return (uint8_t *)(uintptr_t)(WINDOW + slot * WINDOW_BYTES + bar * BAR_BYTES);
}

static uint8_t *map(unsigned slot, unsigned bar)
{
    if (bar > 0) // the callers have mapped the first
        config_write(slot, PCI_BASE_ADDRESS_0 + 4 * bar, (uint32_t)(uintptr_t)memory_of(slot, bar));
    return memory_of(slot, bar);
}

static void *find_part(unsigned slot, uint8_t type)
{
    unsigned at = find_capability(slot, PCI_CAP_ID_VNDR, type);
    return map(slot, config_read(slot, at + VIRTIO_PCI_CAP_BAR) & 0xff) +
           config_read(slot, at + VIRTIO_PCI_CAP_OFFSET);
}

static void enable_interrupt(unsigned slot)
{
    unsigned at = find_capability(slot, PCI_CAP_ID_MSIX, 0);
    uint32_t table = config_read(slot, at + PCI_MSIX_TABLE);
    volatile uint32_t *entry =
        (void *)(map(slot, table & PCI_MSIX_TABLE_BIR) + (table & PCI_MSIX_TABLE_OFFSET));
    entry[0] = LOCAL_APIC;
    entry[2] = VECTOR_DEVICE;
    entry[3] = 0; // not masked
    config_write(slot, at, (uint32_t)PCI_MSIX_FLAGS_ENABLE << 16);
}

static void enable_queue(unsigned slot, uint16_t index, struct queue *queue)
{
    volatile struct virtio_pci_common_cfg *common = devices[slot].common;
    unsigned at = find_capability(slot, PCI_CAP_ID_VNDR, VIRTIO_PCI_CAP_NOTIFY_CFG);
    uint8_t *notify = find_part(slot, VIRTIO_PCI_CAP_NOTIFY_CFG);
    queue->available.index = queue->used.index = 0;
    common->queue_select = index;
    common->queue_size = QUEUE_SIZE;
    common->queue_msix_vector = 0;
    common->queue_desc_lo = (uint32_t)(uintptr_t)queue->descriptors;
    common->queue_avail_lo = (uint32_t)(uintptr_t)&queue->available;
    common->queue_used_lo = (uint32_t)(uintptr_t)&queue->used;
    common->queue_enable = 1;
    queue->notify = (void *)(notify + common->queue_notify_off *
                                          config_read(slot, at + VIRTIO_PCI_NOTIFY_CAP_MULT));
}

uint32_t virtio_offered(unsigned slot, uint32_t index)
{
    config_write(slot, PCI_COMMAND, 0);
    config_write(slot, PCI_BASE_ADDRESS_0, (uint32_t)(uintptr_t)memory_of(slot, 0));
    config_write(slot, PCI_COMMAND, PCI_COMMAND_MEMORY);
    volatile struct virtio_pci_common_cfg *common = find_part(slot, VIRTIO_PCI_CAP_COMMON_CFG);
    common->device_feature_select = index;
    return common->device_feature;
}

void virtio_drive(unsigned slot, struct queue *queues, uint16_t queue_count, uint32_t features)
{
    struct device *device = &devices[slot];
    config_write(slot, PCI_COMMAND, 0);
    config_write(slot, PCI_BASE_ADDRESS_0, (uint32_t)(uintptr_t)memory_of(slot, 0));
    config_write(slot, PCI_COMMAND, PCI_COMMAND_MEMORY | PCI_COMMAND_MASTER);
    device->common = find_part(slot, VIRTIO_PCI_CAP_COMMON_CFG);
    device->config = find_part(slot, VIRTIO_PCI_CAP_DEVICE_CFG);
    device->common->device_status = 0;
    device->common->device_status = VIRTIO_CONFIG_S_ACKNOWLEDGE | VIRTIO_CONFIG_S_DRIVER;
    device->common->guest_feature_select = 0;
    device->common->guest_feature = features;
    device->common->guest_feature_select = VIRTIO_F_VERSION_1 / 32;
    device->common->guest_feature = 1 << VIRTIO_F_VERSION_1 % 32;
    device->common->device_status |= VIRTIO_CONFIG_S_FEATURES_OK;
    enable_interrupt(slot);
    for (uint16_t i = 0; i < queue_count; i++)
        enable_queue(slot, i, &queues[i]);
    device->common->device_status |= VIRTIO_CONFIG_S_DRIVER_OK;
}

void virtio_scan(void)
{
    static const uint8_t queue_counts[] = {
        [VIRTIO_ID_NET] = 2, [VIRTIO_ID_BLOCK] = 1, [VIRTIO_ID_CONSOLE] = 2, [VIRTIO_ID_RNG] = 1};
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        uint32_t identity = config_read(slot, PCI_VENDOR_ID);
        uint16_t id = (uint16_t)((identity >> 16) - DEVICE_BASE);
        if ((identity & 0xffff) != VENDOR || id >= sizeof(queue_counts))
            id = identity == TRANSITIONAL_DISK ? VIRTIO_ID_BLOCK : 0;
        // It never flushes. Without this feature each write would be flushed for it.
        if (id != 0 && devices[slot].id == 0)
            virtio_drive(slot, devices[slot].queues, queue_counts[id],
                         id == VIRTIO_ID_BLOCK ? 1 << VIRTIO_BLK_F_FLUSH : 0);
        devices[slot].id = id;
    }
}

bool virtio_open_bridge(void)
{
    enum { BRIDGE_SLOT = 2, BRIDGE = 0x00011b36, BUSES = 0x010100 };
    if (pci_bus != 0 || config_read(BRIDGE_SLOT, PCI_VENDOR_ID) != BRIDGE)
        return pci_bus != 0;
    config_write(BRIDGE_SLOT, PCI_PRIMARY_BUS, BUSES);
    config_write(BRIDGE_SLOT, PCI_MEMORY_BASE, (WINDOW + SLOTS * WINDOW_BYTES) | WINDOW >> 16);
    config_write(BRIDGE_SLOT, PCI_COMMAND, PCI_COMMAND_MEMORY | PCI_COMMAND_MASTER);
    return true;
}

void virtio_write_first_disk(const void *bytes, uint32_t length)
{
    static struct virtio_blk_outhdr header;
    static volatile uint8_t status;
    pci_bus = virtio_open_bridge();
    virtio_scan();
    pci_bus = 0;
    struct queue *queue = &virtio_find(VIRTIO_ID_BLOCK)->queues[0];
    header.type = VIRTIO_BLK_T_OUT;
    queue_put(queue, 0, &header, sizeof(header), VRING_DESC_F_NEXT);
    queue_put(queue, 1, bytes, length, VRING_DESC_F_NEXT);
    queue_put(queue, 2, &status, 1, VRING_DESC_F_WRITE);
    queue_submit(queue);
    queue_wait(queue);
}

static void say_whether_answered(const struct queue *queue, uint64_t ticks_max)
{
    for (uint64_t end = ticks + ticks_max; ticks < end && !queue_is_idle(queue);)
        __asm__ volatile("hlt" : : : "memory");
    say(queue_is_idle(queue) ? " answered" : " silent");
}

void virtio_try_without_mastering(uint64_t ignored)
{
    enum { WAIT_TICKS = 500 / PAYLOAD_TICK_MS, SECTOR = 512 };
    static struct virtio_blk_outhdr header;
    static volatile uint8_t data[SECTOR + 1];
    (void)ignored;
    pci_bus = virtio_open_bridge();
    virtio_scan();
    struct device *disk = virtio_find(VIRTIO_ID_BLOCK);
    struct queue *queue = &disk->queues[0];
    queue_put(queue, 0, &header, sizeof(header), VRING_DESC_F_NEXT);
    queue_put(queue, 1, data, sizeof(data), VRING_DESC_F_WRITE);
    queue_submit(queue);
    queue_wait(queue);
    config_write((unsigned)(disk - devices), PCI_COMMAND, PCI_COMMAND_MEMORY);
    queue_submit(queue);
    say_whether_answered(queue, WAIT_TICKS);
    config_write((unsigned)(disk - devices), PCI_COMMAND, PCI_COMMAND_MEMORY | PCI_COMMAND_MASTER);
    say_whether_answered(queue, 4 * (uint64_t)WAIT_TICKS);
    pci_bus = 0;
}

// The vector stays masked, so its interrupt is seen as pending.
bool virtio_has_news(struct device *device)
{
    enum { VECTOR = 1 };
    unsigned slot = (unsigned)(device - devices);
    uint32_t place = config_read(slot, find_capability(slot, PCI_CAP_ID_MSIX, 0) + PCI_MSIX_PBA);
    const volatile uint32_t *pending =
        (void *)(map(slot, place & PCI_MSIX_PBA_BIR) + (place & PCI_MSIX_PBA_OFFSET));
    if (device->common->msix_config != VECTOR)
        device->common->msix_config = VECTOR;
    return (*pending >> VECTOR & 1) != 0;
}

struct device *virtio_find(uint16_t id)
{
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (devices[slot].id == id)
            return &devices[slot];
    }
    return NULL;
}

void queue_put(struct queue *queue, unsigned index, const volatile void *bytes, uint32_t length,
               uint16_t flags)
{
    queue->descriptors[index] =
        (struct vring_desc){(uintptr_t)bytes, length, flags, (uint16_t)(index + 1)};
}

// Each place of the ring names descriptor 0, as it did from the beginning.
void queue_submit(struct queue *queue)
{
    __atomic_store_n(&queue->available.index, queue->available.index + 1, __ATOMIC_SEQ_CST);
    *queue->notify = 0;
}

bool queue_is_idle(const struct queue *queue)
{
    return queue->used.index == queue->available.index;
}

void queue_wait(const struct queue *queue)
{
    while (!queue_is_idle(queue))
        __asm__ volatile("hlt" : : : "memory");
}
