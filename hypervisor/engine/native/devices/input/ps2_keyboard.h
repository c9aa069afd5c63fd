// SPDX-License-Identifier: Apache-2.0
// An MF2 keyboard with the scan code sets 1 and 2. It does not repeat keys by itself: viewers do.
//
// A *key* is its make code in set 1, plus PS2_KEY_EXTENDED if that has the prefix 0xe0. VNC's
// extended key events use the same numbers.
#pragma once

#include "hypervisor/engine/native/devices/input/ps2_queue.h"

enum {
    PS2_KEY_EXTENDED = 0x80,
    PS2_KEY_PAUSE = 0xc6,
    PS2_KEYS = 256,
    PS2_BREAK = 0xf0, // in set 2, before the code of a released key
};

struct ps2_keyboard {
    struct ps2_queue replies, keys;
    uint8_t command; // that waits for its argument; 0: none
    uint8_t last_sent;
    uint8_t leds;
    bool is_set_1, is_scanning;
    uint8_t held[PS2_KEYS / 8];
};

void ps2_keyboard_init(struct ps2_keyboard *keyboard);
void ps2_keyboard_state(struct ps2_keyboard *keyboard, struct device_state *state);

// The controller's side. Reading returns false if there is nothing.
void ps2_keyboard_write(struct ps2_keyboard *keyboard, uint8_t byte);
bool ps2_keyboard_read(struct ps2_keyboard *keyboard, uint8_t *byte);
// A byte of set 2 as a controller translates it to set 1.
uint8_t ps2_keyboard_translate(uint8_t byte);

// The user's side. A key is dropped while the guest does not read those before it.
void ps2_keyboard_key(struct ps2_keyboard *keyboard, uint8_t key, bool is_down);
void ps2_keyboard_release_all(struct ps2_keyboard *keyboard);
