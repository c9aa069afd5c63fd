// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/input/ps2_mouse.h"

#include <string.h>

#include "hypervisor/engine/native/devices/device_state.h"

enum command {
    SCALE_1_TO_1 = 0xe6,
    SCALE_2_TO_1,
    SET_RESOLUTION,
    GET_STATUS,
    STREAM_MODE,
    READ_PACKET,
    END_WRAP_MODE,
    WRAP_MODE = 0xee,
    REMOTE_MODE = 0xf0,
    IDENTIFY = 0xf2,
    SET_RATE,
    ENABLE,
    DISABLE,
    SET_DEFAULTS,
    RESET = 0xff,
};

enum { ID_WHEEL = 3, ID_EXPLORER = 4, MOTION_MAX = 255, WHEEL_MAX = 7 };

// --- packets -------------------------------------------------------------------------------------

static int16_t clamp(int value, int limit)
{
    return (int16_t)(value > limit ? limit : value < -limit ? -limit : value);
}

static void send_packet(struct ps2_mouse *mouse)
{
    enum { ALWAYS = 0x08, LEFTWARDS = 0x10, DOWNWARDS = 0x20 };
    int16_t right = clamp(mouse->right, MOTION_MAX), up = clamp(mouse->up, MOTION_MAX);
    int16_t wheel = clamp(mouse->wheel, WHEEL_MAX);
    const uint8_t packet[] = {
        ALWAYS | mouse->buttons | (right < 0 ? LEFTWARDS : 0) | (up < 0 ? DOWNWARDS : 0),
        (uint8_t)right, (uint8_t)up, (uint8_t)(mouse->id == ID_EXPLORER ? wheel & 0x0f : wheel)};
    if (!ps2_queue_add(&mouse->output, packet, mouse->id != 0 ? 4 : 3))
        return;
    mouse->right -= right;
    mouse->up -= up;
    mouse->wheel -= wheel;
}

static bool streams(const struct ps2_mouse *mouse)
{
    return mouse->is_reporting && !mouse->is_remote && !mouse->is_wrapping && mouse->command == 0;
}

// A click is queued at once. Motion alone is sent when the guest has read what came before.
void ps2_mouse_move(struct ps2_mouse *mouse, const struct pointer_event *event)
{
    uint8_t buttons = event->buttons & POINTER_BUTTONS;
    bool is_click = buttons != mouse->buttons;
    mouse->buttons = buttons;
    mouse->right = clamp(mouse->right + event->right, INT16_MAX);
    mouse->up = clamp(mouse->up - event->down, INT16_MAX);
    mouse->wheel = clamp(mouse->wheel + event->wheel, INT16_MAX);
    if (is_click && streams(mouse))
        send_packet(mouse);
}

bool ps2_mouse_read(struct ps2_mouse *mouse, uint8_t *byte)
{
    bool has_moved = mouse->right != 0 || mouse->up != 0 || mouse->wheel != 0;
    if (mouse->output.count == 0 && has_moved && streams(mouse))
        send_packet(mouse);
    return ps2_queue_take(&mouse->output, byte);
}

// --- commands ------------------------------------------------------------------------------------

static void set_defaults(struct ps2_mouse *mouse)
{
    mouse->rates[2] = 100;
    mouse->resolution = 2;
    mouse->is_reporting = mouse->is_remote = mouse->is_scaled = false;
}

// A driver asks for the wheel with a sequence of sample rates.
static void set_rate(struct ps2_mouse *mouse, uint8_t rate)
{
    static const uint8_t wheel[] = {200, 100, 80}, explorer[] = {200, 200, 80};
    memmove(mouse->rates, mouse->rates + 1, sizeof(mouse->rates) - 1);
    mouse->rates[2] = rate;
    if (memcmp(mouse->rates, wheel, sizeof(wheel)) == 0)
        mouse->id = ID_WHEEL;
    if (memcmp(mouse->rates, explorer, sizeof(explorer)) == 0)
        mouse->id = ID_EXPLORER;
}

static void send_status(struct ps2_mouse *mouse)
{
    // The buttons are in another order than in a packet: right, middle, left.
    uint8_t buttons = mouse->buttons >> 1 | (mouse->buttons & POINTER_LEFT) << 2;
    const uint8_t status[] = {mouse->is_remote << 6 | mouse->is_reporting << 5 |
                                  mouse->is_scaled << 4 | buttons,
                              mouse->resolution, mouse->rates[2]};
    ps2_queue_add(&mouse->output, status, sizeof(status));
}

// False if there is no such command.
static bool run_command(struct ps2_mouse *mouse, uint8_t command)
{
    static const uint8_t passed[] = {PS2_ACK, PS2_TEST_PASSED, 0};
    switch (command) {
    case SCALE_1_TO_1:
    case SCALE_2_TO_1:
        mouse->is_scaled = command == SCALE_2_TO_1;
        return true;
    case SET_RESOLUTION:
    case SET_RATE:
        mouse->command = command;
        return true;
    case GET_STATUS:
        send_status(mouse);
        return true;
    case STREAM_MODE:
    case REMOTE_MODE:
        mouse->is_remote = command == REMOTE_MODE;
        return true;
    case READ_PACKET:
        send_packet(mouse);
        return true;
    case WRAP_MODE:
    case END_WRAP_MODE:
        mouse->is_wrapping = command == WRAP_MODE;
        return true;
    case IDENTIFY:
        ps2_queue_add_byte(&mouse->output, mouse->id);
        return true;
    case ENABLE:
    case DISABLE:
        mouse->is_reporting = command == ENABLE;
        return true;
    case SET_DEFAULTS:
        set_defaults(mouse);
        return true;
    case RESET:
        ps2_mouse_init(mouse);
        return ps2_queue_add(&mouse->output, passed, sizeof(passed));
    default:
        return false;
    }
}

static void answer_only(struct ps2_mouse *mouse, uint8_t byte)
{
    mouse->output.count = 0;
    ps2_queue_add_byte(&mouse->output, byte);
}

void ps2_mouse_write(struct ps2_mouse *mouse, uint8_t byte)
{
    uint8_t command = byte != RESET ? mouse->command : 0;
    bool echoes = mouse->is_wrapping && byte != END_WRAP_MODE && byte != RESET;
    mouse->command = 0;
    answer_only(mouse, echoes ? byte : PS2_ACK);
    if (command == SET_RATE)
        set_rate(mouse, byte);
    else if (command == SET_RESOLUTION)
        mouse->resolution = byte & 3;
    else if (!echoes && !run_command(mouse, byte))
        answer_only(mouse, PS2_RESEND);
    mouse->right = mouse->up = mouse->wheel = 0;
}

void ps2_mouse_init(struct ps2_mouse *mouse)
{
    *mouse = (struct ps2_mouse){.id = 0};
    set_defaults(mouse);
}

void ps2_mouse_state(struct ps2_mouse *mouse, struct device_state *state)
{
    ps2_queue_state(&mouse->output, state);
    device_state_u8(state, &mouse->command);
    device_state_u8(state, &mouse->id);
    device_state_bytes(state, mouse->rates, sizeof(mouse->rates));
    device_state_u8(state, &mouse->resolution);
    device_state_u8(state, &mouse->buttons);
    device_state_flag(state, &mouse->is_reporting);
    device_state_flag(state, &mouse->is_remote);
    device_state_flag(state, &mouse->is_scaled);
    device_state_flag(state, &mouse->is_wrapping);
    device_state_u16(state, (uint16_t *)&mouse->right);
    device_state_u16(state, (uint16_t *)&mouse->up);
    device_state_u16(state, (uint16_t *)&mouse->wheel);
}
