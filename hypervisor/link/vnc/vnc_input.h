// SPDX-License-Identifier: Apache-2.0
// Turns a viewer's key and pointer events into inputs (hypervisor/link/screen/screen_frame.h).
#pragma once

#include "hypervisor/link/screen/screen_frame.h"
#include "hypervisor/link/screen/screen_render.h"

struct vnc_input {
    void (*send)(void *context, const struct screen_input *input);
    void *context;
    bool is_shift_down[2]; // left and right, at the viewer
    bool has_position;
    int x, y;
    unsigned buttons; // as VNC numbers them
};

// A key by its number, which is independent of the layout.
void vnc_input_key(struct vnc_input *input, uint8_t key, bool is_down);
// Types the symbol on a US keyboard, whichever keys the viewer's layout needs for it. `leds` are
// the guest's.
void vnc_input_keysym(struct vnc_input *input, uint32_t keysym, bool is_down, unsigned leds);
void vnc_input_pointer(struct vnc_input *input, unsigned buttons, int x, int y,
                       struct screen_size size);
