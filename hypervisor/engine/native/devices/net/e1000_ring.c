// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/net/e1000_ring.h"

#include <linux/pci_regs.h>
#include <string.h>

void e1000_raise(struct e1000 *nic, uint32_t causes)
{
    nic->registers[E1000_ICR] |= causes & E1000_CAUSES;
    pci_set_pin(nic->bus, &nic->pci, e1000_has(nic, E1000_ICR, nic->registers[E1000_IMS]));
}

// --- statistics ----------------------------------------------------------------------------------

void e1000_count(struct e1000 *nic, unsigned index)
{
    nic->registers[index] += nic->registers[index] != UINT32_MAX;
}

static void count_bytes(struct e1000 *nic, unsigned index, size_t bytes)
{
    uint64_t sum;
    memcpy(&sum, &nic->registers[index], sizeof(sum));
    sum = sum + bytes < sum ? UINT64_MAX : sum + bytes;
    memcpy(&nic->registers[index], &sum, sizeof(sum));
}

void e1000_count_frame(struct e1000 *nic, unsigned ring, const uint8_t *frame, size_t length)
{
    static const struct counters {
        uint16_t good, total, good_bytes, total_bytes, sizes, broadcast, multicast;
    } received = {E1000_GPRC,  E1000_TPR,  E1000_GORC, E1000_TOR,
                  E1000_PRC64, E1000_BPRC, E1000_MPRC},
      sent = {E1000_GPTC, E1000_TPT, E1000_GOTC, E1000_TOT, E1000_PTC64, E1000_BPTC, E1000_MPTC};
    const struct counters *counters = ring == E1000_RX ? &received : &sent;
    size_t bytes = length + E1000_FCS_BYTES;
    unsigned size = bytes > 64; // 64, up to 127, 255, 511, 1023, and more
    while (size < 5 && bytes >= 64u << size && size > 0)
        size++;
    e1000_count(nic, counters->good);
    e1000_count(nic, counters->total);
    e1000_count(nic, counters->sizes + size);
    count_bytes(nic, counters->good_bytes, bytes);
    count_bytes(nic, counters->total_bytes, bytes);
    if (memcmp(frame, "\xff\xff\xff\xff\xff\xff", CARD_MAC_BYTES) == 0)
        e1000_count(nic, counters->broadcast);
    else if ((frame[0] & 1) != 0)
        e1000_count(nic, counters->multicast);
}

// --- DMA -----------------------------------------------------------------------------------------

// Shortens `length` to what is contiguous. NULL: there is no memory.
static void *find(const struct e1000 *nic, uint64_t address, size_t *length)
{
    uint64_t run = 0;
    void *bytes = guest_memory_at(nic->memory, address, &run);
    if (bytes != NULL && run < *length)
        *length = run;
    return bytes;
}

void e1000_dma_read(const struct e1000 *nic, uint64_t address, void *bytes, size_t length)
{
    for (size_t done = 0, part; done < length; done += part) {
        part = length - done;
        const void *from = find(nic, address + done, &part);
        if (from != NULL)
            memcpy((uint8_t *)bytes + done, from, part);
        else
            memset((uint8_t *)bytes + done, 0, part);
    }
}

void e1000_dma_write(const struct e1000 *nic, uint64_t address, const void *bytes, size_t length)
{
    for (size_t done = 0, part; done < length; done += part) {
        part = length - done;
        void *to = find(nic, address + done, &part);
        if (to == NULL)
            return;
        memcpy(to, (const uint8_t *)bytes + done, part);
        guest_memory_mark(nic->memory, to, part);
    }
}

// --- rings ---------------------------------------------------------------------------------------

uint32_t e1000_ring_size(const struct e1000 *nic, unsigned ring)
{
    return nic->registers[ring + E1000_LENGTH] / sizeof(struct e1000_descriptor);
}

// Some drivers set the tail to the ring's size, to hand over all descriptors.
uint32_t e1000_ring_owned(const struct e1000 *nic, unsigned ring)
{
    uint32_t size = e1000_ring_size(nic, ring);
    uint32_t head = nic->registers[ring + E1000_HEAD], tail = nic->registers[ring + E1000_TAIL];
    if ((nic->pci.config[PCI_COMMAND] & PCI_COMMAND_MASTER) == 0 || head >= size || tail > size ||
        (tail == size && ring == E1000_TX))
        return 0;
    return tail >= head ? tail - head : size - head + tail;
}

uint64_t e1000_ring_address(const struct e1000 *nic, unsigned ring, uint32_t position)
{
    const uint32_t *registers = &nic->registers[ring];
    uint64_t base = (uint64_t)registers[E1000_BASE_HIGH] << 32 | registers[E1000_BASE_LOW];
    uint32_t index = (registers[E1000_HEAD] + position) % e1000_ring_size(nic, ring);
    return base + index * sizeof(struct e1000_descriptor);
}

struct e1000_descriptor e1000_ring_read(const struct e1000 *nic, unsigned ring, uint32_t position)
{
    struct e1000_descriptor descriptor;
    e1000_dma_read(nic, e1000_ring_address(nic, ring, position), &descriptor, sizeof(descriptor));
    return descriptor;
}

void e1000_ring_complete(struct e1000 *nic, unsigned ring, uint8_t status)
{
    uint32_t *head = &nic->registers[ring + E1000_HEAD];
    uint64_t address = e1000_ring_address(nic, ring, 0) + offsetof(struct e1000_descriptor, upper);
    __atomic_thread_fence(__ATOMIC_RELEASE); // a driver on another vCPU polls this byte
    if (status != 0)
        e1000_dma_write(nic, address, &status, sizeof(status));
    *head = (*head + 1) % e1000_ring_size(nic, ring);
}
