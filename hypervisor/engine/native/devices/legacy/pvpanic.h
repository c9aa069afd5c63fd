// SPDX-License-Identifier: Apache-2.0
// Where a guest's kernel says that it has panicked (QEMU, docs/specs/pvpanic.rst): nobody else
// might notice, if it does not reset.
#pragma once

#include <stdint.h>

#include "hypervisor/engine/native/devices/device_state.h"

enum { PVPANIC_PORT = 0x505, PVPANIC_PORTS = 1 };

// Bits of what the guest says.
enum pvpanic_news {
    PVPANIC_PANICKED = 1,
    PVPANIC_DUMPS = 2, // it has panicked, and a kernel of its own looks at what is left
};

// Each of the news is told once: a guest may repeat itself as often as it likes.
struct pvpanic {
    void (*tell)(void *context, enum pvpanic_news news);
    void *context;
    uint8_t told;
};

uint8_t pvpanic_read(void *device, uint16_t port);
void pvpanic_write(void *device, uint16_t port, uint8_t value);
void pvpanic_state(struct pvpanic *device, struct device_state *state);
