// SPDX-License-Identifier: Apache-2.0
// The file in which a host's administrator says what the names of --passthrough mean there:
//
//   gpu      pci  0000:65:00.0 0000:65:00.1
//   dongle   usb  0529:0001 serial=A1B2
//   reader   usb  port=1-2.3
//
// An invalid line spoils only its own name, so that it keeps no other VM from starting.
#pragma once

#include <stddef.h>

#include "hypervisor/vm/hardware/hardware.h"

struct text;

#define DEVICE_MAP_FILE "/etc/lunfs/passthrough.conf"

enum { DEVICE_FUNCTIONS_MAX = 8, PCI_ADDRESS_BYTES = 20, USB_PORT_BYTES = 32 };

enum device_kind { DEVICE_PCI, DEVICE_USB };

struct device_mapping {
    char name[HARDWARE_PASSED_NAME_BYTES]; // "": the line has no valid one
    unsigned line;
    char problem[200]; // "": the line is valid, and has what follows
    enum device_kind kind;
    // PCI, as in /sys/bus/pci/devices:
    char addresses[DEVICE_FUNCTIONS_MAX][PCI_ADDRESS_BYTES];
    unsigned address_count;
    // USB; "" matches any, but there is an ID or a port:
    char id[10], serial[128], port[USB_PORT_BYTES];
};

struct device_map {
    const char *path;
    struct device_mapping *each;
    size_t count;
};

// Keeps `path`. If DEVICE_MAP_FILE is missing, the map is empty. False with one sentence in `why`;
// then it is empty too.
bool device_map_load(struct device_map *map, const char *path, struct text *why);
void device_map_deinit(struct device_map *map);
#define CLEANUP_DEVICE_MAP __attribute__((cleanup(device_map_deinit)))

// NULL with one sentence in `why`.
const struct device_mapping *device_map_find(const struct device_map *map, const char *name,
                                             struct text *why);
// What follows the kind on its line.
void device_mapping_to_text(const struct device_mapping *mapping, struct text *text);
