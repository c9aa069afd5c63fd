// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/legacy/pvpanic.h"

// What it understands.
uint8_t pvpanic_read(void *device, uint16_t port)
{
    (void)device;
    (void)port;
    return PVPANIC_PANICKED | PVPANIC_DUMPS;
}

void pvpanic_write(void *context, uint16_t port, uint8_t value)
{
    struct pvpanic *device = context;
    enum pvpanic_news news = (value & PVPANIC_DUMPS) != 0 ? PVPANIC_DUMPS : PVPANIC_PANICKED;
    (void)port;
    if ((value & news) == 0 || (device->told & news) != 0)
        return;
    device->told |= (uint8_t)news;
    device->tell(device->context, news);
}

void pvpanic_state(struct pvpanic *device, struct device_state *state)
{
    device_state_u8(state, &device->told);
}
