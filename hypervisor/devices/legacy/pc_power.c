// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/legacy/pc_power.h"

#include "hypervisor/devices/power.h"

enum {
    ACPI_IS_ON = 1, // of the control register's lower byte
    SLEEP_ENABLE = 1 << 5,
    NS_PER_SECOND = 1000000000,
};

void pc_power_init(struct pc_power *device, const struct power *power, uint64_t (*now_ns)(void))
{
    *device = (struct pc_power){.power = power, .now_ns = now_ns, .offset_ns = -now_ns()};
    device->registers[PC_POWER_CONTROL] = ACPI_IS_ON;
}

// All four bytes are of the moment in which the first one was read.
static void look_at_clock(struct pc_power *device)
{
    uint64_t ns = device->now_ns() + device->offset_ns;
    uint64_t ticks =
        ns / NS_PER_SECOND * PC_POWER_HZ + ns % NS_PER_SECOND * PC_POWER_HZ / NS_PER_SECOND;
    for (unsigned i = 0; i < 4; i++)
        device->registers[PC_POWER_CLOCK + i] = (uint8_t)(ticks >> (8 * i));
}

uint8_t pc_power_read(void *context, uint16_t port)
{
    struct pc_power *device = context;
    if (port == PC_POWER_CLOCK)
        look_at_clock(device);
    return device->registers[port];
}

// Writing to the status clears it, and it is clear. There is no lighter sleep than being off, which
// a kernel calls 5, as it was told, and OVMF 0.
void pc_power_write(void *context, uint16_t port, uint8_t value)
{
    struct pc_power *device = context;
    if (port >= PC_POWER_EVENTS + 2 && port < PC_POWER_CONTROL)
        device->registers[port] = value;
    if (port == PC_POWER_CONTROL + 1 && (value & SLEEP_ENABLE) != 0)
        device->power->wish(device->power->context, POWER_OFF);
}

void pc_power_state(struct pc_power *device, struct device_state *state)
{
    uint64_t clock_ns = device->now_ns() + device->offset_ns; // goes on where it was
    device_state_u64(state, &clock_ns);
    device->offset_ns = clock_ns - device->now_ns();
    device_state_bytes(state, device->registers, sizeof(device->registers));
}
