// SPDX-License-Identifier: Apache-2.0
// Which device answers which I/O port. One device is asked at a time: port_bus_lock is held then,
// and by whoever else touches a device that has ports.
#pragma once

#include <pthread.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/range_bus.h"

enum { PORT_DEVICES_MAX = 24 };

// `port` counts from the device's first one. Ports are bytes wide; a wider access goes to as many.
struct port_device {
    uint16_t first, count;
    void *device;
    uint8_t (*read)(void *device, uint16_t port);
    void (*write)(void *device, uint16_t port, uint8_t value);
};

// A port whose 32-bit `in` is a call, with arguments and results in EAX, EBX, ECX and EDX.
struct call_port {
    uint16_t port;
    void *device;
    void (*call)(void *device, uint32_t registers[4]); // NULL: there is no such port
};

struct port_bus {
    pthread_mutex_t mutex;
    struct port_device devices[PORT_DEVICES_MAX];
    unsigned count;
    struct range_bus wide_ports; // asked first
    struct range_bus memory;     // devices outside of the PCI bus
    struct call_port call_port;
};

void port_bus_init(struct port_bus *bus);
void port_bus_deinit(struct port_bus *bus);
// Before the guest runs. No two may overlap.
void port_bus_add(struct port_bus *bus, const struct port_device *device);
void port_bus_lock(struct port_bus *bus);
void port_bus_unlock(struct port_bus *bus);
// `size` bytes from `port` on: 1, 2 or 4. Where nobody is, ones are read and writes do nothing. Any
// thread, without the lock.
void port_bus_read(struct port_bus *bus, uint16_t port, uint8_t *bytes, unsigned size);
void port_bus_write(struct port_bus *bus, uint16_t port, const uint8_t *bytes, unsigned size);
