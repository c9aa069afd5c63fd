// SPDX-License-Identifier: Apache-2.0
// Where the guest switches itself off or resets: the registers that its ACPI tables name
// (hypervisor/engine/native/boot/acpi.h), and the keyboard controller's reset line, which kernels
// try, too.
#pragma once

#include <stdint.h>

enum power_wish { POWER_OFF, POWER_RESET };

enum { POWER_PORTS = 3, POWER_KEYBOARD_PORT = 0x64, POWER_KEYBOARD_PORTS = 1 };

struct power {
    void (*wish)(void *context, enum power_wish wish);
    void *context;
};

uint8_t power_read(void *power, uint16_t port);
void power_write(void *power, uint16_t port, uint8_t value);
uint8_t power_keyboard_read(void *power, uint16_t port); // there is no keyboard
void power_keyboard_write(void *power, uint16_t port, uint8_t value);
