// SPDX-License-Identifier: Apache-2.0
// A PS/2 mouse with three buttons, and the wheel of Microsoft's IntelliMouse.
#pragma once

#include "hypervisor/engine/native/devices/input/ps2_queue.h"
#include "hypervisor/link/screen/pointer_event.h"

struct ps2_mouse {
    struct ps2_queue output;
    uint8_t command;  // that waits for its argument; 0: none
    uint8_t id;       // 0; 3 or 4 once the driver has asked for the wheel
    uint8_t rates[3]; // the last sample rates that were set; the last one counts
    uint8_t resolution;
    uint8_t buttons;
    bool is_reporting, is_remote, is_scaled, is_wrapping;
    int16_t right, up, wheel; // not reported yet
};

void ps2_mouse_init(struct ps2_mouse *mouse);
void ps2_mouse_state(struct ps2_mouse *mouse, struct device_state *state);

// The controller's side. Reading returns false if there is nothing.
void ps2_mouse_write(struct ps2_mouse *mouse, uint8_t byte);
bool ps2_mouse_read(struct ps2_mouse *mouse, uint8_t *byte);

// The user's side. Motion adds up while the guest does not read.
void ps2_mouse_move(struct ps2_mouse *mouse, const struct pointer_event *event);
