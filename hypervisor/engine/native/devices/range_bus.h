// SPDX-License-Identifier: Apache-2.0
// Devices at fixed addresses, of memory or of ports, that get each access in one piece. The caller
// holds the lock of the devices.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { RANGE_BUS_DEVICES_MAX = 8 };

// `offset` counts from `first`. An access lies wholly within the range.
struct range_device {
    uint64_t first, bytes;
    void *context;
    void (*read)(void *context, uint32_t offset, uint8_t *bytes, unsigned size);
    void (*write)(void *context, uint32_t offset, const uint8_t *bytes, unsigned size);
};

// Zeroed: empty.
struct range_bus {
    struct range_device devices[RANGE_BUS_DEVICES_MAX];
    unsigned count;
};

// Before the guest runs. Ranges must not overlap.
void range_bus_add(struct range_bus *bus, const struct range_device *device);
// False if no device has the whole access.
bool range_bus_read(const struct range_bus *bus, uint64_t address, uint8_t *bytes, unsigned size);
bool range_bus_write(const struct range_bus *bus, uint64_t address, const uint8_t *bytes,
                     unsigned size);
