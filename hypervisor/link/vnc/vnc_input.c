// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/vnc/vnc_input.h"

#include "hypervisor/link/screen/screen_keys.h"

enum { LEFT = 1, MIDDLE = 2, RIGHT = 4, WHEEL_UP = 8, WHEEL_DOWN = 16 };

static const uint8_t shifts[] = {SCREEN_KEY_SHIFT, SCREEN_KEY_RIGHT_SHIFT};

static void send_key(const struct vnc_input *input, uint8_t key, bool is_down)
{
    input->send(input->context, &(struct screen_input){
                                    .kind = is_down ? SCREEN_KEY_DOWN : SCREEN_KEY_UP, .key = key});
}

void vnc_input_key(struct vnc_input *input, uint8_t key, bool is_down)
{
    for (unsigned i = 0; i < sizeof(shifts); i++) {
        if (key == shifts[i])
            input->is_shift_down[i] = is_down;
    }
    if (key != 0)
        send_key(input, key, is_down);
}

static bool is_shifted(const struct vnc_input *input)
{
    return input->is_shift_down[0] || input->is_shift_down[1];
}

// Makes the guest's Shift the opposite of the viewer's, or the same again.
static void invert_shift(const struct vnc_input *input, bool is_inverted)
{
    if (!is_shifted(input))
        send_key(input, SCREEN_KEY_SHIFT, is_inverted);
    for (unsigned i = 0; i < sizeof(shifts); i++) {
        if (input->is_shift_down[i])
            send_key(input, shifts[i], !is_inverted);
    }
}

void vnc_input_keysym(struct vnc_input *input, uint32_t keysym, bool is_down, unsigned leds)
{
    bool needs_shift;
    uint8_t key = screen_key_of_character(keysym, leds, &needs_shift);
    bool inverts = key != 0 && keysym > ' ' && is_down && needs_shift != is_shifted(input);
    if (inverts)
        invert_shift(input, true);
    vnc_input_key(input, key != 0 ? key : screen_key_of_keysym(keysym), is_down);
    if (inverts)
        invert_shift(input, false);
}

static int clamp(int position, uint32_t size)
{
    return position < 0 ? 0 : position < (int)size ? position : (int)size - 1;
}

// The middle of the pixel, so that the guest's rounding finds the same one.
static uint16_t scale(int position, uint32_t size)
{
    return (uint16_t)((2 * (uint32_t)position + 1) * UINT16_MAX / (2 * size));
}

void vnc_input_pointer(struct vnc_input *input, unsigned buttons, int x, int y,
                       struct screen_size size)
{
    unsigned pressed = buttons & ~input->buttons;
    x = clamp(x, size.width);
    y = clamp(y, size.height);
    const struct pointer_event event = {
        .x = scale(x, size.width),
        .y = scale(y, size.height),
        .right = (int16_t)(input->has_position ? x - input->x : 0),
        .down = (int16_t)(input->has_position ? y - input->y : 0),
        .wheel = (int8_t)(((pressed & WHEEL_DOWN) != 0) - ((pressed & WHEEL_UP) != 0)),
        .buttons = ((buttons & LEFT) != 0 ? POINTER_LEFT : 0) |
                   ((buttons & MIDDLE) != 0 ? POINTER_MIDDLE : 0) |
                   ((buttons & RIGHT) != 0 ? POINTER_RIGHT : 0),
    };
    input->has_position = true;
    input->x = x;
    input->y = y;
    input->buttons = buttons;
    input->send(input->context, &(struct screen_input){.kind = SCREEN_POINTER, .pointer = event});
}
