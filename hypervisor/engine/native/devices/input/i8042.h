// SPDX-License-Identifier: Apache-2.0
// The keyboard controller of a PS/2, with its keyboard and mouse. It answers at once, so its input
// buffer is never full. The A20 gate can be set and read back, but addresses never wrap.
//
// The caller holds the lock of the devices.
#pragma once

#include "hypervisor/engine/native/devices/input/ps2_keyboard.h"
#include "hypervisor/engine/native/devices/input/ps2_mouse.h"

enum {
    I8042_DATA_PORT = 0x60,
    I8042_COMMAND_PORT = 0x64,
    I8042_KEYBOARD_INTERRUPT = 1,
    I8042_MOUSE_INTERRUPT = 12,
    I8042_RAM_BYTES = 32,
};

struct i8042_wires {
    void (*interrupt)(void *context, unsigned line); // a rising edge
    void (*reset)(void *context);
    void *context;
};

struct i8042_output {
    uint8_t byte;
    bool is_full, is_of_mouse;
};

struct i8042 {
    struct i8042_wires wires;
    struct ps2_keyboard keyboard;
    struct ps2_mouse mouse;
    uint8_t ram[I8042_RAM_BYTES]; // the first byte is the configuration
    uint8_t command;              // that waits for its argument; 0: none
    uint8_t output_port;
    // The controller's own reply is read before a device's byte, which it does not destroy.
    struct i8042_output reply, received;
    uint8_t last_read;
    bool was_command;  // the last write was to the command port
    bool is_releasing; // the translation has seen PS2_BREAK
    bool has_signaled; // the byte that is read next
};

void i8042_init(struct i8042 *controller, const struct i8042_wires *wires);
// With the keyboard and the mouse.
void i8042_state(struct i8042 *controller, struct device_state *state);

uint8_t i8042_read_data(struct i8042 *controller);
uint8_t i8042_read_status(const struct i8042 *controller);
void i8042_write_data(struct i8042 *controller, uint8_t value);
void i8042_write_command(struct i8042 *controller, uint8_t command);
// Call this after the user has done something with the keyboard or the mouse.
void i8042_update(struct i8042 *controller);
