// SPDX-License-Identifier: Apache-2.0
// The power management registers of a PC (ACPI 6.4, 4.8.3): firmware wants their clock, and a
// kernel that is not told of a hardware-reduced machine wants the rest.
//
//   0 status, 2 enable, 4 control: the guest switches itself off      8 clock, 3.58 MHz, 32 bits
//
// From hardware level 2 on it is connected, and then has events and a block of general-purpose
// events (GPEs): 0 status, 2 enable. The SCI is high while an event's status and enable bits are
// both set. The guest clears a status bit by writing 1 to it.
#pragma once

#include <stdint.h>

#include "hypervisor/engine/native/devices/device_state.h"

struct power;

enum {
    PC_POWER_PORTS = 12,
    PC_POWER_EVENTS = 0,
    PC_POWER_CONTROL = 4,
    PC_POWER_CLOCK = 8,
    PC_POWER_HZ = 3579545,
    PC_POWER_GPE_PORTS = 4,
};

enum pc_power_gpe { PC_POWER_GPE_SLOTS = 1, PC_POWER_GPE_GENERATION = 2 };

struct pc_power_wires {
    void (*interrupt)(void *context, bool is_high); // the SCI has changed
    // pc_power_expire is wanted `ns` from now, in place of any earlier wish; 0: never.
    void (*wait)(void *context, uint64_t ns);
    void *context;
};

struct pc_power {
    const struct power *power;
    uint64_t (*now_ns)(void); // never goes back
    uint64_t offset_ns;       // of the guest's clock to it
    uint8_t registers[PC_POWER_PORTS];

    struct pc_power_wires wires; // zeroed: not connected
    uint8_t gpe[PC_POWER_GPE_PORTS];
    uint64_t carries; // how often the clock's highest bit had changed when the status was updated
    bool is_interrupting, is_waiting;
};

void pc_power_init(struct pc_power *device, const struct power *power, uint64_t (*now_ns)(void));
uint8_t pc_power_read(void *device, uint16_t port);
void pc_power_write(void *device, uint16_t port, uint8_t value);
// A connected device has more state.
void pc_power_state(struct pc_power *device, struct device_state *state);

// Before the guest runs or a state is loaded. The other functions need a connected device.
void pc_power_connect(struct pc_power *device, const struct pc_power_wires *wires);
uint8_t pc_power_gpe_read(void *device, uint16_t port);
void pc_power_gpe_write(void *device, uint16_t port, uint8_t value);
void pc_power_press_button(struct pc_power *device);
void pc_power_signal(struct pc_power *device, enum pc_power_gpe event);
void pc_power_expire(struct pc_power *device);
