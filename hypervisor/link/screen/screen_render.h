// SPDX-License-Identifier: Apache-2.0
// Draws what a VGA's monitor would show. Pure: registers and memory may hold anything, and the
// memory may change meanwhile. The registers must not.
#pragma once

#include "hypervisor/link/screen/vga_registers.h"

// From 1 to VGA_WIDTH_MAX and VGA_HEIGHT_MAX. Modes with doubled pixels or lines keep them doubled.
struct screen_size {
    uint32_t width, height;
};

struct screen_size screen_size_of(const struct vga_registers *registers);
// Whether `is_lit` can make a difference.
bool screen_blinks(const struct vga_registers *registers);
// Fills width * height `pixels`, each 0x00BBGGRR. `memory` has VGA_MEMORY_BYTES. `is_lit` is the
// phase in which the cursor and blinking text are visible.
void screen_render(const struct vga_registers *registers, const uint8_t *memory, bool is_lit,
                   uint32_t *pixels);
