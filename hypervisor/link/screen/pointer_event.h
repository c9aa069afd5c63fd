// SPDX-License-Identifier: Apache-2.0
// What the user does with the pointer, in both forms: the guest's driver decides which one it gets.
#pragma once

#include <stdint.h>

enum { POINTER_LEFT = 1, POINTER_RIGHT = 2, POINTER_MIDDLE = 4, POINTER_BUTTONS = 7 };

struct pointer_event {
    uint16_t x, y;       // from the top left corner, where UINT16_MAX is the screen's size
    int16_t right, down; // pixels since the previous event
    int8_t wheel;        // steps towards the user
    uint8_t buttons;     // that are held
};
