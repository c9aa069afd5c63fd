// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/range_bus.h"

#include <stddef.h>

#include "base/check.h"

static const struct range_device *find(const struct range_bus *bus, uint64_t address, unsigned size)
{
    for (unsigned i = 0; i < bus->count; i++) {
        const struct range_device *device = &bus->devices[i];
        if (size <= device->bytes && address >= device->first &&
            address - device->first <= device->bytes - size)
            return device;
    }
    return NULL;
}

void range_bus_add(struct range_bus *bus, const struct range_device *device)
{
    CHECK(bus->count < RANGE_BUS_DEVICES_MAX);
    for (unsigned i = 0; i < bus->count; i++) {
        const struct range_device *other = &bus->devices[i];
        CHECK(device->first >= other->first + other->bytes ||
              other->first >= device->first + device->bytes);
    }
    bus->devices[bus->count++] = *device;
}

bool range_bus_read(const struct range_bus *bus, uint64_t address, uint8_t *bytes, unsigned size)
{
    const struct range_device *device = find(bus, address, size);
    if (device != NULL)
        device->read(device->context, (uint32_t)(address - device->first), bytes, size);
    return device != NULL;
}

bool range_bus_write(const struct range_bus *bus, uint64_t address, const uint8_t *bytes,
                     unsigned size)
{
    const struct range_device *device = find(bus, address, size);
    if (device != NULL)
        device->write(device->context, (uint32_t)(address - device->first), bytes, size);
    return device != NULL;
}
