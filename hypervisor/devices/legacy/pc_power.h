// SPDX-License-Identifier: Apache-2.0
// The power management registers of a PC (ACPI 6.4, 4.8.3): firmware wants their clock, and a
// kernel that is not told of a hardware-reduced machine wants the rest. None of them ever
// interrupts.
//
//   0 status, 2 enable, 4 control: the guest switches itself off      8 clock, 3.58 MHz, 32 bits
#pragma once

#include <stdint.h>

#include "hypervisor/devices/device_state.h"

struct power;

enum {
    PC_POWER_PORTS = 12,
    PC_POWER_EVENTS = 0,
    PC_POWER_CONTROL = 4,
    PC_POWER_CLOCK = 8,
    PC_POWER_HZ = 3579545,
};

struct pc_power {
    const struct power *power;
    uint64_t (*now_ns)(void); // never goes back
    uint64_t offset_ns;       // of the guest's clock to it
    uint8_t registers[PC_POWER_PORTS];
};

void pc_power_init(struct pc_power *device, const struct power *power, uint64_t (*now_ns)(void));
uint8_t pc_power_read(void *device, uint16_t port);
void pc_power_write(void *device, uint16_t port, uint8_t value);
void pc_power_state(struct pc_power *device, struct device_state *state);
