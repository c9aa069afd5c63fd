// SPDX-License-Identifier: Apache-2.0
// The keys of a US keyboard, by name, character and X11 keysym. A key is its make code in
// scan code set 1, plus 0x80 if that has the prefix 0xe0; 0 means that there is none.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { SCREEN_KEY_SHIFT = 0x2a, SCREEN_KEY_RIGHT_SHIFT = 0x36, SCREEN_CHORD_KEYS_MAX = 8 };
enum { PS2_LED_CAPS_LOCK = 0x04 };

// Keys that are pressed in this order, and released in the opposite one.
struct screen_chord {
    uint8_t keys[SCREEN_CHORD_KEYS_MAX];
    unsigned count;
};

// QEMU's name, a common alias, or a character that needs no Shift. Case does not matter.
uint8_t screen_key_of_name(const char *name);
// `*needs_shift` takes the guest's Caps Lock in `leds` into account.
uint8_t screen_key_of_character(uint32_t character, unsigned leds, bool *needs_shift);
// For keysyms that are not characters.
uint8_t screen_key_of_keysym(uint32_t keysym);
// Whether it has a name or a character.
bool screen_key_exists(uint8_t key);

// Names that are joined by '-' or '+', such as "ctrl-alt-delete". False if one is unknown.
bool screen_chord_parse(const char *text, struct screen_chord *chord);
// False if no key types it.
bool screen_chord_of_character(uint32_t character, unsigned leds, struct screen_chord *chord);
