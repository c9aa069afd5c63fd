// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/port_bus.h"

#include <stddef.h>

#include "base/check.h"

void port_bus_init(struct port_bus *bus)
{
    *bus = (struct port_bus){.count = 0};
    CHECK(pthread_mutex_init(&bus->mutex, NULL) == 0);
}

void port_bus_deinit(struct port_bus *bus)
{
    pthread_mutex_destroy(&bus->mutex);
}

static const struct port_device *find(const struct port_bus *bus, uint32_t port)
{
    for (unsigned i = 0; i < bus->count; i++) {
        const struct port_device *device = &bus->devices[i];
        if (port >= device->first && port - device->first < device->count)
            return device;
    }
    return NULL;
}

void port_bus_add(struct port_bus *bus, const struct port_device *device)
{
    CHECK(bus->count < PORT_DEVICES_MAX);
    for (uint16_t i = 0; i < device->count; i++)
        CHECK(find(bus, (uint32_t)device->first + i) == NULL);
    bus->devices[bus->count++] = *device;
}

void port_bus_lock(struct port_bus *bus)
{
    pthread_mutex_lock(&bus->mutex);
}

void port_bus_unlock(struct port_bus *bus)
{
    pthread_mutex_unlock(&bus->mutex);
}

void port_bus_read(struct port_bus *bus, uint16_t port, uint8_t *bytes, unsigned size)
{
    port_bus_lock(bus);
    for (unsigned i = 0; i < size; i++) {
        const struct port_device *device = find(bus, (uint32_t)port + i);
        bytes[i] = device != NULL
                       ? device->read(device->device, (uint16_t)(port + i - device->first))
                       : 0xff;
    }
    port_bus_unlock(bus);
}

void port_bus_write(struct port_bus *bus, uint16_t port, const uint8_t *bytes, unsigned size)
{
    port_bus_lock(bus);
    for (unsigned i = 0; i < size; i++) {
        const struct port_device *device = find(bus, (uint32_t)port + i);
        if (device != NULL)
            device->write(device->device, (uint16_t)(port + i - device->first), bytes[i]);
    }
    port_bus_unlock(bus);
}
