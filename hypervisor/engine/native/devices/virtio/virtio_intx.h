// SPDX-License-Identifier: Apache-2.0
// The INTx pin of a virtio device and its ISR register (virtio 1.2, 4.1.4.5), for drivers that do
// not enable MSI-X. A part of virtio_pci.c's; nothing here acts on a VM whose devices have no pins.
//
//   call ──► interrupts.pin_events ──► virtio_intx_work ──► ISR ──► pin, until the guest reads ISR
//
// The eventfds are watched only while such a driver is ready, so MSI-X costs nothing more.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct device_state;
struct guest_ram;
struct interrupts;
struct virtio_pci;

struct virtio_intx {
    const struct guest_ram *ram;
    uint8_t isr;
    uint64_t watched; // the device's events, a bit each, numbered as for MSI-X
};

// The device is on the bus.
void virtio_intx_init(struct virtio_pci *device, const struct guest_ram *ram);
// After the driver has changed its status, its queues or MSI-X.
void virtio_intx_update(struct virtio_pci *device);
// Before the eventfds are closed.
void virtio_intx_deinit(struct virtio_pci *device);
// Returns the ISR and clears it.
uint8_t virtio_intx_acknowledge(struct virtio_pci *device);
// The configuration has changed, which the ISR also shows with MSI-X.
void virtio_intx_note_config(struct virtio_pci *device);
// Includes the events that have not been looked at yet.
void virtio_intx_state(struct virtio_pci *device, struct device_state *state);

// `pin_events` is readable. Under the lock of the devices.
void virtio_intx_work(const struct interrupts *interrupts);
