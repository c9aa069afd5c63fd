// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/power.h"

#include "hypervisor/engine/native/devices/acpi_ports.h"

enum {
    SLEEP_ENABLE = 1 << 5, // ACPI 6.4, 4.8.3.7
    SLEEP_TYPE_SHIFT = 2,
    SLEEP_TYPE_MASK = 7,
    KEYBOARD_RESET = 0xfe, // pulses the line that resets the processor
};

uint8_t power_read(void *device, uint16_t port)
{
    (void)device;
    (void)port;
    return 0; // it has not slept
}

void power_write(void *device, uint16_t port, uint8_t value)
{
    const struct power *power = device;
    if (port == 0 && (value & SLEEP_ENABLE) != 0 &&
        (value >> SLEEP_TYPE_SHIFT & SLEEP_TYPE_MASK) == ACPI_SLEEP_OFF)
        power->wish(power->context, POWER_OFF);
    if (port == ACPI_PORT_RESET - ACPI_PORT_SLEEP && value == ACPI_RESET)
        power->wish(power->context, POWER_RESET);
}

uint8_t power_keyboard_read(void *device, uint16_t port)
{
    (void)device;
    (void)port;
    return 0xff;
}

void power_keyboard_write(void *device, uint16_t port, uint8_t value)
{
    const struct power *power = device;
    (void)port;
    if (value == KEYBOARD_RESET)
        power->wish(power->context, POWER_RESET);
}
