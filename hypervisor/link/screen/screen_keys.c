// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/screen/screen_keys.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

// Runs of keys with consecutive numbers.
static const struct {
    uint8_t first;
    const char *plain, *shifted;
} rows[] = {
    {0x02, "1234567890-=", "!@#$%^&*()_+"},
    {0x0f, "\tqwertyuiop[]\n", "\tQWERTYUIOP{}\n"},
    {0x1e, "asdfghjkl;'`", "ASDFGHJKL:\"~"},
    {0x2b, "\\zxcvbnm,./", "|ZXCVBNM<>?"},
    {0x39, " ", " "},
};

static const struct {
    uint8_t key;
    const char *names[2];
    uint16_t keysyms[2];
} named[] = {
    {0x01, {"esc", "escape"}, {0xff1b}},
    {0x0e, {"backspace"}, {0xff08}},
    {0x0f, {"tab"}, {0xff09, 0xfe20}},
    {0x1c, {"ret", "enter"}, {0xff0d}},
    {0x39, {"spc", "space"}, {0}},
    {0x1d, {"ctrl", "control"}, {0xffe3}},
    {0x9d, {"ctrl_r"}, {0xffe4}},
    {0x2a, {"shift"}, {0xffe1}},
    {0x36, {"shift_r"}, {0xffe2}},
    {0x38, {"alt"}, {0xffe9, 0xffe7}},
    {0xb8, {"alt_r", "altgr"}, {0xffea, 0xfe03}},
    {0xdb, {"meta_l", "win"}, {0xffeb}},
    {0xdc, {"meta_r"}, {0xffec, 0xffe8}},
    {0xdd, {"compose", "menu"}, {0xff67}},
    {0x3a, {"caps_lock", "capslock"}, {0xffe5}},
    {0x45, {"num_lock", "numlock"}, {0xff7f}},
    {0x46, {"scroll_lock", "scrolllock"}, {0xff14}},
    {0xb7, {"print"}, {0xff61}},
    {0x54, {"sysrq"}, {0xff15}},
    {0xc6, {"pause", "break"}, {0xff13, 0xff6b}},
    {0xd2, {"insert", "ins"}, {0xff63}},
    {0xd3, {"delete", "del"}, {0xffff}},
    {0xc7, {"home"}, {0xff50}},
    {0xcf, {"end"}, {0xff57}},
    {0xc9, {"pgup", "pageup"}, {0xff55}},
    {0xd1, {"pgdn", "pagedown"}, {0xff56}},
    {0xcb, {"left"}, {0xff51}},
    {0xc8, {"up"}, {0xff52}},
    {0xcd, {"right"}, {0xff53}},
    {0xd0, {"down"}, {0xff54}},
    {0x3b, {"f1"}, {0xffbe}},
    {0x3c, {"f2"}, {0xffbf}},
    {0x3d, {"f3"}, {0xffc0}},
    {0x3e, {"f4"}, {0xffc1}},
    {0x3f, {"f5"}, {0xffc2}},
    {0x40, {"f6"}, {0xffc3}},
    {0x41, {"f7"}, {0xffc4}},
    {0x42, {"f8"}, {0xffc5}},
    {0x43, {"f9"}, {0xffc6}},
    {0x44, {"f10"}, {0xffc7}},
    {0x57, {"f11"}, {0xffc8}},
    {0x58, {"f12"}, {0xffc9}},
    {0x52, {"kp_0"}, {0xffb0, 0xff9e}},
    {0x4f, {"kp_1"}, {0xffb1, 0xff9c}},
    {0x50, {"kp_2"}, {0xffb2, 0xff99}},
    {0x51, {"kp_3"}, {0xffb3, 0xff9b}},
    {0x4b, {"kp_4"}, {0xffb4, 0xff96}},
    {0x4c, {"kp_5"}, {0xffb5, 0xff9d}},
    {0x4d, {"kp_6"}, {0xffb6, 0xff98}},
    {0x47, {"kp_7"}, {0xffb7, 0xff95}},
    {0x48, {"kp_8"}, {0xffb8, 0xff97}},
    {0x49, {"kp_9"}, {0xffb9, 0xff9a}},
    {0x53, {"kp_decimal"}, {0xffae, 0xff9f}},
    {0xb5, {"kp_divide"}, {0xffaf}},
    {0x37, {"kp_multiply", "asterisk"}, {0xffaa}},
    {0x4a, {"kp_subtract"}, {0xffad}},
    {0x4e, {"kp_add"}, {0xffab}},
    {0x9c, {"kp_enter"}, {0xff8d}},
    {0x0c, {"minus"}, {0}},
    {0x0d, {"equal"}, {0}},
    {0x1a, {"bracket_left"}, {0}},
    {0x1b, {"bracket_right"}, {0}},
    {0x27, {"semicolon"}, {0}},
    {0x28, {"apostrophe"}, {0}},
    {0x29, {"grave_accent"}, {0}},
    {0x2b, {"backslash"}, {0}},
    {0x33, {"comma"}, {0}},
    {0x34, {"dot", "period"}, {0}},
    {0x35, {"slash"}, {0}},
    {0x56, {"less"}, {0}},
};

enum { ROWS = sizeof(rows) / sizeof(rows[0]), NAMED = sizeof(named) / sizeof(named[0]) };

bool screen_key_exists(uint8_t key)
{
    bool exists = false;
    for (unsigned i = 0; i < ROWS; i++)
        exists |= key >= rows[i].first && key < rows[i].first + strlen(rows[i].plain);
    for (unsigned i = 0; i < NAMED; i++)
        exists |= key == named[i].key;
    return exists;
}

uint8_t screen_key_of_character(uint32_t character, unsigned leds, bool *needs_shift)
{
    *needs_shift = false;
    for (unsigned i = 0; i < ROWS && character > 0 && character < 0x80; i++) {
        const char *plain = strchr(rows[i].plain, (int)character);
        const char *shifted = strchr(rows[i].shifted, (int)character);
        if (plain == NULL && shifted == NULL)
            continue;
        *needs_shift = (plain == NULL) != (isalpha((int)character) && (leds & PS2_LED_CAPS_LOCK));
        return rows[i].first + (plain != NULL ? plain - rows[i].plain : shifted - rows[i].shifted);
    }
    return 0;
}

uint8_t screen_key_of_keysym(uint32_t keysym)
{
    for (unsigned i = 0; i < NAMED && keysym != 0; i++) {
        if (named[i].keysyms[0] == keysym || named[i].keysyms[1] == keysym)
            return named[i].key;
    }
    return 0;
}

static bool is_name(const char *name, const char *text, size_t length)
{
    return name != NULL && strlen(name) == length && strncasecmp(name, text, length) == 0;
}

static uint8_t find_name(const char *text, size_t length)
{
    if (length == 1) {
        bool needs_shift;
        uint8_t key = screen_key_of_character((uint32_t)tolower((uint8_t)*text), 0, &needs_shift);
        return needs_shift ? 0 : key;
    }
    for (unsigned i = 0; i < NAMED; i++) {
        if (is_name(named[i].names[0], text, length) || is_name(named[i].names[1], text, length))
            return named[i].key;
    }
    return 0;
}

uint8_t screen_key_of_name(const char *name)
{
    return find_name(name, strlen(name));
}

bool screen_chord_parse(const char *text, struct screen_chord *chord)
{
    if (strlen(text) == 1 && find_name(text, 1) == 0) // a character that needs Shift
        return screen_chord_of_character((uint8_t)*text, 0, chord);
    for (chord->count = 0; chord->count < SCREEN_CHORD_KEYS_MAX && *text != '\0'; text++) {
        size_t length = 1 + strcspn(text + 1, "-+"); // the minus key may be written as itself
        uint8_t key = find_name(text, length);
        chord->keys[chord->count++] = key;
        text += length;
        if (key == 0 || *text == '\0')
            return key != 0;
    }
    return false;
}

bool screen_chord_of_character(uint32_t character, unsigned leds, struct screen_chord *chord)
{
    bool needs_shift;
    uint8_t key = screen_key_of_character(character, leds, &needs_shift);
    *chord = needs_shift ? (struct screen_chord){{SCREEN_KEY_SHIFT, key}, 2}
                         : (struct screen_chord){{key}, 1};
    return key != 0;
}
