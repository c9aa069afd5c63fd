// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/input/vmmouse.h"

#include <string.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/input/ps2_mouse.h"

enum { EAX, EBX, ECX };
enum call { GET_VERSION = 10, GET_DATA = 39, GET_STATUS, SEND_COMMAND };
enum { PACKET_FLAGS, PACKET_X, PACKET_Y, PACKET_WHEEL, PACKET_WORDS };

enum {
    MAGIC = 0x564d5868,
    VERSION = 6,
    DEVICE_ID = 0x3442554a,
    COMMAND_ENABLE = 0x45414552,
    COMMAND_DISABLE = 0xf5,
    COMMAND_RELATIVE = 0x4c455252,
    COMMAND_ABSOLUTE = 0x53424152,
    FLAG_MIDDLE = 0x08,
    FLAG_RIGHT = 0x10,
    FLAG_LEFT = 0x20,
    FLAG_RELATIVE = 0x10000,
};

#define STATUS_ERROR UINT32_C(0xffff0000)

static void run_command(struct vmmouse *pointer, uint32_t command)
{
    if (command == COMMAND_ENABLE)
        *pointer = (struct vmmouse){.is_enabled = true, .count = 1, .words = {DEVICE_ID}};
    if (command == COMMAND_DISABLE)
        *pointer = (struct vmmouse){.is_enabled = false};
    if (command == COMMAND_RELATIVE || command == COMMAND_ABSOLUTE)
        pointer->is_absolute = command == COMMAND_ABSOLUTE;
}

static void fetch(struct vmmouse *pointer, uint32_t registers[VMMOUSE_REGISTERS])
{
    uint32_t count = registers[EBX];
    if (count > VMMOUSE_REGISTERS || count > pointer->count) {
        run_command(pointer, COMMAND_DISABLE); // the driver sees the error and starts again
        return;
    }
    memcpy(registers, pointer->words, count * sizeof(uint32_t));
    pointer->count -= count;
    memmove(pointer->words, pointer->words + count, pointer->count * sizeof(uint32_t));
}

void vmmouse_call(struct vmmouse *pointer, uint32_t registers[VMMOUSE_REGISTERS])
{
    uint16_t call = registers[EAX] == MAGIC ? (uint16_t)registers[ECX] : 0;
    registers[EAX] = UINT32_MAX; // as from a port without a device
    switch (call) {
    case GET_VERSION:
        registers[EAX] = VERSION;
        registers[EBX] = MAGIC;
        break;
    case GET_DATA:
        fetch(pointer, registers);
        break;
    case GET_STATUS:
        registers[EAX] = pointer->is_enabled ? pointer->count : STATUS_ERROR;
        break;
    case SEND_COMMAND:
        run_command(pointer, registers[EBX]);
        break;
    default:
        break;
    }
}

static void add_packet(struct vmmouse *pointer, const struct pointer_event *event)
{
    bool is_absolute = pointer->is_absolute;
    const uint32_t packet[PACKET_WORDS] = {
        [PACKET_FLAGS] = ((event->buttons & POINTER_LEFT) != 0 ? FLAG_LEFT : 0) |
                         ((event->buttons & POINTER_RIGHT) != 0 ? FLAG_RIGHT : 0) |
                         ((event->buttons & POINTER_MIDDLE) != 0 ? FLAG_MIDDLE : 0) |
                         (is_absolute ? 0 : FLAG_RELATIVE),
        [PACKET_X] = is_absolute ? event->x : (uint32_t)event->right,
        [PACKET_Y] = is_absolute ? event->y : (uint32_t)-event->down,
        [PACKET_WHEEL] = (uint32_t)event->wheel,
    };
    // In a full queue the newest packet replaces the one before, so that it ends as the user does.
    if (pointer->count > VMMOUSE_WORDS_MAX - PACKET_WORDS)
        pointer->count -= PACKET_WORDS;
    memcpy(pointer->words + pointer->count, packet, sizeof(packet));
    pointer->count += PACKET_WORDS;
}

void vmmouse_move(struct vmmouse *pointer, struct ps2_mouse *mouse,
                  const struct pointer_event *event)
{
    static const struct pointer_event nudge = {.right = 1};
    if (pointer->is_enabled)
        add_packet(pointer, event);
    ps2_mouse_move(mouse, pointer->is_enabled ? &nudge : event);
}

void vmmouse_state(struct vmmouse *pointer, struct device_state *state)
{
    device_state_flag(state, &pointer->is_enabled);
    device_state_flag(state, &pointer->is_absolute);
    device_state_u8(state, &pointer->count);
    if (pointer->count > VMMOUSE_WORDS_MAX) {
        pointer->count = 0;
        state->is_cut = true;
    }
    for (unsigned i = 0; i < pointer->count; i++)
        device_state_u32(state, &pointer->words[i]);
}
