// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/virtio/virtio_intx.h"

#include <linux/pci_regs.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ring.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/interrupts.h"
#include "hypervisor/engine/native/devices/virtio/virtio_common.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

enum { INTA = 1, ISR_QUEUE = 1, ISR_CONFIG = 2 };

static int pin_events(const struct virtio_pci *device)
{
    return device->msix.interrupts->pin_events;
}

static bool has_pin(const struct virtio_pci *device)
{
    return pin_events(device) >= 0;
}

static uint64_t wanted_events(const struct virtio_pci *device)
{
    uint8_t msix_flags = device->pci.config[device->msix_at + PCI_MSIX_FLAGS + 1];
    if ((msix_flags & PCI_MSIX_FLAGS_ENABLE >> 8) != 0 ||
        (device->status & VIRTIO_CONFIG_S_DRIVER_OK) == 0)
        return 0;
    uint64_t events = UINT64_C(1) << VIRTIO_CONFIG_EVENT;
    for (unsigned i = 0; i < device->queue_count; i++)
        events |= (uint64_t)(device->queues[i].is_enabled != 0) << i;
    return events;
}

// An event that epoll has no memory for is tried again at the next change.
static void watch(struct virtio_pci *device, uint64_t events)
{
    struct epoll_event wish = {.events = EPOLLIN, .data.ptr = device};
    for (uint64_t changed = events ^ device->intx.watched; changed != 0; changed &= changed - 1) {
        int index = __builtin_ctzll(changed);
        int operation = (events >> index & 1) != 0 ? EPOLL_CTL_ADD : EPOLL_CTL_DEL;
        if (epoll_ctl(pin_events(device), operation, device->msix.events[index].event, &wish) == 0)
            device->intx.watched ^= UINT64_C(1) << index;
    }
}

static void drive_pin(struct virtio_pci *device)
{
    pci_set_pin(device->bus, &device->pci, device->intx.isr != 0 && device->intx.watched != 0);
}

// A back end calls whenever it starts a ring. SeaBIOS polls, and leaves its disks running: the pin
// would stay high, and block the shared line for a guest that has no virtio driver to clear it.
static bool wants_interrupt(const struct virtio_pci *device, int queue)
{
    const volatile uint8_t *flags =
        guest_ram_at(device->intx.ram, device->queues[queue].available, 1);
    return (device->accepted >> VIRTIO_RING_F_EVENT_IDX & 1) != 0 || flags == NULL ||
           (*flags & VRING_AVAIL_F_NO_INTERRUPT) == 0;
}

static void collect(struct virtio_pci *device)
{
    for (uint64_t events = device->intx.watched; events != 0; events &= events - 1) {
        int index = __builtin_ctzll(events);
        eventfd_t count;
        if (eventfd_read(device->msix.events[index].event, &count) != 0)
            continue;
        if (index == VIRTIO_CONFIG_EVENT)
            device->intx.isr |= ISR_CONFIG;
        else if (wants_interrupt(device, index))
            device->intx.isr |= ISR_QUEUE;
    }
}

void virtio_intx_init(struct virtio_pci *device, const struct guest_ram *ram)
{
    device->intx.ram = ram;
    if (has_pin(device))
        pci_add_pin(&device->pci, INTA);
}

void virtio_intx_update(struct virtio_pci *device)
{
    if (!has_pin(device))
        return;
    watch(device, wanted_events(device));
    drive_pin(device);
}

void virtio_intx_deinit(struct virtio_pci *device)
{
    watch(device, 0);
}

uint8_t virtio_intx_acknowledge(struct virtio_pci *device)
{
    uint8_t isr = device->intx.isr;
    device->intx.isr = 0;
    if (isr != 0)
        drive_pin(device);
    return isr;
}

void virtio_intx_note_config(struct virtio_pci *device)
{
    if (has_pin(device))
        device->intx.isr |= ISR_CONFIG;
}

void virtio_intx_state(struct virtio_pci *device, struct device_state *state)
{
    if (!has_pin(device))
        return;
    collect(device);
    device_state_u8(state, &device->intx.isr);
}

void virtio_intx_work(const struct interrupts *interrupts)
{
    struct epoll_event ready[PCI_FUNCTIONS_MAX];
    int count = epoll_wait(interrupts->pin_events, ready, PCI_FUNCTIONS_MAX, 0);
    for (int i = 0; i < count; i++) {
        collect(ready[i].data.ptr);
        drive_pin(ready[i].data.ptr);
    }
}
