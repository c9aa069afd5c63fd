// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/input/ps2_keyboard.h"

#include "hypervisor/engine/native/devices/device_state.h"

enum command {
    SET_LEDS = 0xed,
    ECHO,
    SELECT_SET = 0xf0,
    IDENTIFY = 0xf2,
    SET_REPEAT,
    ENABLE,
    DISABLE,
    SET_DEFAULTS,
    SET_3_FIRST, // up to 0xfd: key types, which only set 3 heeds
    RESET = 0xff,
};

enum {
    PREFIX = 0xe0,
    SET_1_BREAK = 0x80,
    // The two keys whose codes in set 2 are above 0x7f.
    SET_1_F7 = 0x41,
    SET_2_F7 = 0x83,
    SET_1_SYSRQ = 0x54,
    SET_2_SYSRQ = 0x84,
    PRESSES_BYTES_MAX = 192, // the rest of the queue is for releases, so that no key sticks
};

// clang-format off
static const uint8_t set_1_of_set_2[0x80] = {
    0xff, 0x43, 0x41, 0x3f, 0x3d, 0x3b, 0x3c, 0x58, 0x64, 0x44, 0x42, 0x40, 0x3e, 0x0f, 0x29, 0x59,
    0x65, 0x38, 0x2a, 0x70, 0x1d, 0x10, 0x02, 0x5a, 0x66, 0x71, 0x2c, 0x1f, 0x1e, 0x11, 0x03, 0x5b,
    0x67, 0x2e, 0x2d, 0x20, 0x12, 0x05, 0x04, 0x5c, 0x68, 0x39, 0x2f, 0x21, 0x14, 0x13, 0x06, 0x5d,
    0x69, 0x31, 0x30, 0x23, 0x22, 0x15, 0x07, 0x5e, 0x6a, 0x72, 0x32, 0x24, 0x16, 0x08, 0x09, 0x5f,
    0x6b, 0x33, 0x25, 0x17, 0x18, 0x0b, 0x0a, 0x60, 0x6c, 0x34, 0x35, 0x26, 0x27, 0x19, 0x0c, 0x61,
    0x6d, 0x73, 0x28, 0x74, 0x1a, 0x0d, 0x62, 0x6e, 0x3a, 0x36, 0x1c, 0x1b, 0x75, 0x2b, 0x63, 0x76,
    0x55, 0x56, 0x77, 0x78, 0x79, 0x7a, 0x0e, 0x7b, 0x7c, 0x4f, 0x7d, 0x4b, 0x47, 0x7e, 0x7f, 0x6f,
    0x52, 0x53, 0x50, 0x4c, 0x4d, 0x48, 0x01, 0x45, 0x57, 0x4e, 0x51, 0x4a, 0x37, 0x49, 0x46, 0x54,
};
// clang-format on

uint8_t ps2_keyboard_translate(uint8_t byte)
{
    if (byte < sizeof(set_1_of_set_2))
        return set_1_of_set_2[byte];
    return byte == SET_2_F7 ? SET_1_F7 : byte == SET_2_SYSRQ ? SET_1_SYSRQ : byte;
}

// Searches downwards, to prefer the two high codes to their aliases.
static uint8_t set_2_of(uint8_t code)
{
    uint8_t byte = SET_2_SYSRQ;
    while (byte > 0 && ps2_keyboard_translate(byte) != code)
        byte--;
    return byte;
}

// --- keys ----------------------------------------------------------------------------------------

// `codes` is a sequence of set 1.
static bool send_codes(struct ps2_keyboard *keyboard, const uint8_t *codes, unsigned count)
{
    uint8_t bytes[12];
    unsigned length = 0;
    if (keyboard->is_set_1)
        return ps2_queue_add(&keyboard->keys, codes, count);
    for (unsigned i = 0; i < count; i++) {
        bool is_prefix = i + 1 < count && (codes[i] & ~1) == PREFIX;
        if (!is_prefix && (codes[i] & SET_1_BREAK) != 0)
            bytes[length++] = PS2_BREAK;
        bytes[length++] = is_prefix ? codes[i] : set_2_of(codes[i] & ~SET_1_BREAK);
    }
    return ps2_queue_add(&keyboard->keys, bytes, length);
}

static bool send_key(struct ps2_keyboard *keyboard, uint8_t key, bool is_down)
{
    static const uint8_t pause[] = {0xe1, 0x1d, 0x45, 0xe1, 0x9d, 0xc5}; // it has no release
    const uint8_t codes[] = {PREFIX, (key & ~PS2_KEY_EXTENDED) | (is_down ? 0 : SET_1_BREAK)};
    if (key == PS2_KEY_PAUSE)
        return !is_down || send_codes(keyboard, pause, sizeof(pause));
    return key >= PS2_KEY_EXTENDED ? send_codes(keyboard, codes, 2)
                                   : send_codes(keyboard, codes + 1, 1);
}

void ps2_keyboard_key(struct ps2_keyboard *keyboard, uint8_t key, bool is_down)
{
    uint8_t *held = &keyboard->held[key / 8], bit = 1 << key % 8;
    bool is_sent = is_down ? keyboard->keys.count < PRESSES_BYTES_MAX : (*held & bit) != 0;
    if (is_sent && keyboard->is_scanning && (key & ~PS2_KEY_EXTENDED) != 0 &&
        send_key(keyboard, key, is_down))
        *held = is_down ? *held | bit : *held & ~bit;
}

void ps2_keyboard_release_all(struct ps2_keyboard *keyboard)
{
    for (unsigned key = 0; key < PS2_KEYS; key++)
        ps2_keyboard_key(keyboard, (uint8_t)key, false);
}

// --- commands ------------------------------------------------------------------------------------

static void reply(struct ps2_keyboard *keyboard, uint8_t byte)
{
    ps2_queue_add_byte(&keyboard->replies, byte);
}

static void take_argument(struct ps2_keyboard *keyboard, uint8_t command, uint8_t argument)
{
    bool is_unknown_set = command == SELECT_SET && argument > 2;
    reply(keyboard, is_unknown_set ? PS2_RESEND : PS2_ACK);
    if (command == SET_LEDS)
        keyboard->leds = argument & 7;
    if (command != SELECT_SET || is_unknown_set)
        return;
    keyboard->keys.count = 0;
    if (argument == 0)
        reply(keyboard, keyboard->is_set_1 ? 1 : 2);
    else
        keyboard->is_set_1 = argument == 1;
}

static void set_scanning(struct ps2_keyboard *keyboard, bool is_scanning)
{
    keyboard->is_scanning = is_scanning;
    keyboard->keys.count = 0;
    reply(keyboard, PS2_ACK);
}

static void run_command(struct ps2_keyboard *keyboard, uint8_t command)
{
    static const uint8_t identity[] = {PS2_ACK, 0xab, 0x83}, passed[] = {PS2_ACK, PS2_TEST_PASSED};
    switch (command) {
    case SET_LEDS:
    case SELECT_SET:
    case SET_REPEAT:
        keyboard->command = command;
        reply(keyboard, PS2_ACK);
        break;
    case ECHO:
        reply(keyboard, ECHO);
        break;
    case IDENTIFY:
        ps2_queue_add(&keyboard->replies, identity, sizeof(identity));
        break;
    case ENABLE:
    case DISABLE:
    case SET_DEFAULTS:
        set_scanning(keyboard, command != DISABLE);
        break;
    case PS2_RESEND:
        reply(keyboard, keyboard->last_sent);
        break;
    case RESET:
        ps2_keyboard_init(keyboard);
        ps2_queue_add(&keyboard->replies, passed, sizeof(passed));
        break;
    default:
        reply(keyboard, command >= SET_3_FIRST ? PS2_ACK : PS2_RESEND);
    }
}

void ps2_keyboard_write(struct ps2_keyboard *keyboard, uint8_t byte)
{
    uint8_t command = keyboard->command;
    keyboard->command = 0;
    keyboard->replies.count = 0;
    if (command != 0 && byte < SET_LEDS)
        take_argument(keyboard, command, byte);
    else
        run_command(keyboard, byte);
}

// Keys wait behind a command, so that none is lost while the guest sets the LEDs.
bool ps2_keyboard_read(struct ps2_keyboard *keyboard, uint8_t *byte)
{
    if (!ps2_queue_take(&keyboard->replies, byte) &&
        (keyboard->command != 0 || !ps2_queue_take(&keyboard->keys, byte)))
        return false;
    keyboard->last_sent = *byte;
    return true;
}

void ps2_keyboard_init(struct ps2_keyboard *keyboard)
{
    *keyboard = (struct ps2_keyboard){.is_scanning = true, .last_sent = PS2_TEST_PASSED};
}

void ps2_keyboard_state(struct ps2_keyboard *keyboard, struct device_state *state)
{
    ps2_queue_state(&keyboard->replies, state);
    ps2_queue_state(&keyboard->keys, state);
    device_state_u8(state, &keyboard->command);
    device_state_u8(state, &keyboard->last_sent);
    device_state_u8(state, &keyboard->leds);
    device_state_flag(state, &keyboard->is_set_1);
    device_state_flag(state, &keyboard->is_scanning);
    device_state_bytes(state, keyboard->held, sizeof(keyboard->held));
}
