// SPDX-License-Identifier: Apache-2.0
// The registers of a VGA that decide what its screen shows: those of IBM's VGA, and the VBE
// registers that Bochs added for larger modes. Any values are safe to interpret.
//
// Video memory holds the four planes interleaved. A *cell* is the four bytes at one plane address:
//
//   byte 4 * cell + plane        text: character, attribute, font, unused
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    VGA_MEMORY_BYTES = 16 << 20,
    VGA_PLANES = 4,
    VGA_CELLS = 0x10000, // that IBM's modes reach
    VGA_WIDTH_MAX = 2560,
    VGA_HEIGHT_MAX = 1600,
    VGA_COLORS = 256,
};

enum vga_sequencer {
    VGA_SEQUENCER_CLOCKING = 1,
    VGA_SEQUENCER_MAP_MASK,
    VGA_SEQUENCER_FONTS,
    VGA_SEQUENCER_MEMORY_MODE,
    VGA_SEQUENCER_COUNT
};

enum vga_graphics {
    VGA_GRAPHICS_SET_RESET,
    VGA_GRAPHICS_ENABLE_SET_RESET,
    VGA_GRAPHICS_COLOR_COMPARE,
    VGA_GRAPHICS_ROTATE,
    VGA_GRAPHICS_READ_MAP,
    VGA_GRAPHICS_MODE,
    VGA_GRAPHICS_MISC,
    VGA_GRAPHICS_COLOR_CARE,
    VGA_GRAPHICS_BIT_MASK,
    VGA_GRAPHICS_COUNT
};

enum vga_attribute { // the first 16 are the palette
    VGA_ATTRIBUTE_MODE = 0x10,
    VGA_ATTRIBUTE_PLANE_ENABLE = 0x12,
    VGA_ATTRIBUTE_PANNING,
    VGA_ATTRIBUTE_COLOR_SELECT,
    VGA_ATTRIBUTE_COUNT
};

enum vga_crtc {
    VGA_CRTC_COLUMNS = 0x01,
    VGA_CRTC_OVERFLOW = 0x07,
    VGA_CRTC_PRESET_ROW,
    VGA_CRTC_SCAN_LINES,
    VGA_CRTC_CURSOR_START,
    VGA_CRTC_CURSOR_END,
    VGA_CRTC_START,         // high byte, then low byte
    VGA_CRTC_CURSOR = 0x0e, // the same
    VGA_CRTC_RETRACE_END = 0x11,
    VGA_CRTC_LINES,
    VGA_CRTC_OFFSET,
    VGA_CRTC_UNDERLINE,
    VGA_CRTC_MODE = 0x17,
    VGA_CRTC_LINE_COMPARE,
    VGA_CRTC_COUNT
};

enum vga_vbe {
    VGA_VBE_ID,
    VGA_VBE_WIDTH,
    VGA_VBE_HEIGHT,
    VGA_VBE_DEPTH,
    VGA_VBE_ENABLE,
    VGA_VBE_BANK,
    VGA_VBE_VIRTUAL_WIDTH,
    VGA_VBE_VIRTUAL_HEIGHT,
    VGA_VBE_X,
    VGA_VBE_Y,
    VGA_VBE_MEMORY, // in units of 64 KiB
    VGA_VBE_COUNT
};

enum {
    VGA_ATTRIBUTE_SHOWS = 0x20, // in attribute_index; without it the screen is blank
    VGA_VBE_ENABLED = 0x01,     // in VGA_VBE_ENABLE, as the next three
    VGA_VBE_READS_LIMITS = 0x02,
    VGA_VBE_WIDE_DAC = 0x20,
    VGA_VBE_KEEPS_MEMORY = 0x80,
};

// This is also a wire format, between nodes and versions: see
// hypervisor/link/screen/screen_frame.h.
struct vga_registers {
    uint16_t vbe[VGA_VBE_COUNT];
    uint8_t sequencer[VGA_SEQUENCER_COUNT], graphics[VGA_GRAPHICS_COUNT];
    uint8_t attribute[VGA_ATTRIBUTE_COUNT], crtc[VGA_CRTC_COUNT];
    uint8_t attribute_index, pixel_mask;
    uint8_t palette[VGA_COLORS][3]; // red, green, blue
};

// Bytes of video memory. They always lie inside of VGA_MEMORY_BYTES.
struct vga_range {
    uint32_t first, bytes;
};

struct vga_vbe_mode {
    uint32_t width, height;
    uint32_t depth;  // 4 (planar), 8, 15, 16, 24 or 32
    uint32_t stride; // bytes from one line to the next
    struct vga_range shown;
};

static inline bool vga_is_vbe(const struct vga_registers *registers)
{
    return (registers->vbe[VGA_VBE_ENABLE] & VGA_VBE_ENABLED) != 0;
}

// Bytes that a virtual line takes at the current VBE depth; 0 for an invalid depth.
uint32_t vga_vbe_stride(const struct vga_registers *registers);
// False if the VBE registers describe no picture that fits into video memory.
bool vga_vbe_mode(const struct vga_registers *registers, struct vga_vbe_mode *mode);
// The memory on which the picture depends.
struct vga_range vga_shown_range(const struct vga_registers *registers);
