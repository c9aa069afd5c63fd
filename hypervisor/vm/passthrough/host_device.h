// SPDX-License-Identifier: Apache-2.0
// The device of this host that a mapping means, and whether it can be passed to a VM. Nothing here
// takes a PCI device from a driver of the host: a wrong address could be that of the LUN's HBA.
//
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/passthrough/device_map.h"

#define PCI_DEVICES "/sys/bus/pci/devices"

struct host_device {
    struct device_mapping mapping;
    unsigned groups[DEVICE_FUNCTIONS_MAX]; // of the IOMMU, for each PCI address
    char port[USB_PORT_BYTES], node[32];   // of a USB device; the node is in /dev/bus/usb
};

// Changes nothing. A PCI device that has no driver passes if vfio-pci is loaded.
bool host_device_find(struct host_device *device, const struct device_mapping *mapping,
                      struct text *why);
// Gives vfio-pci the addresses that have no driver.
bool host_device_bind(const struct host_device *device, struct text *why);
