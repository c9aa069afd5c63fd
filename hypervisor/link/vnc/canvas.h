// SPDX-License-Identifier: Apache-2.0
// The pixels of a frame (hypervisor/link/screen/screen_frame.h), and what has changed in them.
#pragma once

#include "hypervisor/link/screen/screen_frame.h"
#include "hypervisor/link/screen/screen_render.h"

// Zeroed: nothing is drawn yet.
struct canvas {
    struct screen_picture picture; // that was drawn
    struct screen_size size;
    uint32_t *pixels;   // room for the largest screen
    uint32_t *previous; // the same; the drawing before, if the size is unchanged
    unsigned changes;   // of the frame when it was drawn
    bool is_lit;
};

// Draws the frame if that can change a pixel, and returns whether it did so.
bool canvas_draw(struct canvas *canvas, const struct screen_frame *frame, bool is_lit);
// False if it fails, with a message on standard error.
bool canvas_write_png(const struct canvas *canvas, int file);
