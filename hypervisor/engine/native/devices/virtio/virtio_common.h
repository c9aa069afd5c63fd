// SPDX-License-Identifier: Apache-2.0
// The registers in which a driver negotiates with its device and sets up the queues (virtio 1.2,
// 4.1.4.3), and what they make of the device. A part of virtio_pci.c's, which has the rest.
#pragma once

#include <stdint.h>

#include "hypervisor/engine/native/devices/pci/msix.h"

struct device_state;
struct virtio_pci;

enum { VIRTIO_CONFIG_EVENT = MSIX_EVENTS_MAX - 1 }; // the others are the queues'

// `offset`: one of VIRTIO_PCI_COMMON_*.
uint32_t virtio_common_read(struct virtio_pci *device, uint32_t offset);
void virtio_common_write(struct virtio_pci *device, uint32_t offset, uint32_t value);
// What the driver has set up; nobody works on the queues.
void virtio_common_state(struct virtio_pci *device, struct device_state *state);
// Somebody does, if the driver is ready.
void virtio_common_start(struct virtio_pci *device);
// Nobody works on the queues any more.
void virtio_common_stop(struct virtio_pci *device);
// As if the guest had just found the device.
void virtio_common_reset(struct virtio_pci *device);
