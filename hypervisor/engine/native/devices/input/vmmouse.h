// SPDX-License-Identifier: Apache-2.0
// VMware's absolute pointer, an extension of the PS/2 mouse. The mouse only interrupts the guest,
// whose driver then fetches the position with calls at a port: `in` with arguments and results in
// EAX, EBX, ECX and EDX. No other call of VMware's is answered.
//
// Linux's psmouse has the driver. A USB tablet would need a host controller, which is several times
// the size and which guests poll.
#pragma once

#include <stdbool.h>

#include "hypervisor/link/screen/pointer_event.h"

struct device_state;
struct ps2_mouse;

enum { VMMOUSE_PORT = 0x5658, VMMOUSE_REGISTERS = 4, VMMOUSE_WORDS_MAX = 64 };

// Zeroed: disabled.
struct vmmouse {
    bool is_enabled, is_absolute;
    uint8_t count;
    uint32_t words[VMMOUSE_WORDS_MAX]; // that the guest has not fetched
};

void vmmouse_state(struct vmmouse *pointer, struct device_state *state);
// `registers` are EAX, EBX, ECX and EDX.
void vmmouse_call(struct vmmouse *pointer, uint32_t registers[VMMOUSE_REGISTERS]);
// Without a driver in the guest, the event goes to `mouse` as it is.
void vmmouse_move(struct vmmouse *pointer, struct ps2_mouse *mouse,
                  const struct pointer_event *event);
