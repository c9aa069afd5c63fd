// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/screen/vga_registers.h"

static uint32_t bytes_of(uint32_t pixels, uint32_t depth)
{
    switch (depth) {
    case 4:
        return (pixels + 7) / 8 * VGA_PLANES;
    case 8:
    case 15:
    case 16:
    case 24:
    case 32:
        return pixels * ((depth + 7) / 8);
    default:
        return 0;
    }
}

uint32_t vga_vbe_stride(const struct vga_registers *registers)
{
    const uint16_t *vbe = registers->vbe;
    uint32_t width = vbe[VGA_VBE_WIDTH], virtual_width = vbe[VGA_VBE_VIRTUAL_WIDTH];
    return bytes_of(virtual_width > width ? virtual_width : width, vbe[VGA_VBE_DEPTH]);
}

bool vga_vbe_mode(const struct vga_registers *registers, struct vga_vbe_mode *mode)
{
    const uint16_t *vbe = registers->vbe;
    *mode = (struct vga_vbe_mode){.width = vbe[VGA_VBE_WIDTH],
                                  .height = vbe[VGA_VBE_HEIGHT],
                                  .depth = vbe[VGA_VBE_DEPTH],
                                  .stride = vga_vbe_stride(registers)};
    if (mode->stride == 0 || mode->width == 0 || mode->width > VGA_WIDTH_MAX || mode->height == 0 ||
        mode->height > VGA_HEIGHT_MAX)
        return false;
    uint64_t first =
        (uint64_t)vbe[VGA_VBE_Y] * mode->stride + bytes_of(vbe[VGA_VBE_X], mode->depth);
    uint64_t bytes =
        (uint64_t)(mode->height - 1) * mode->stride + bytes_of(mode->width, mode->depth);
    if (first + bytes > VGA_MEMORY_BYTES)
        return false;
    mode->shown = (struct vga_range){(uint32_t)first, (uint32_t)bytes};
    return true;
}

struct vga_range vga_shown_range(const struct vga_registers *registers)
{
    struct vga_vbe_mode mode;
    if (!vga_is_vbe(registers))
        return (struct vga_range){0, VGA_CELLS * VGA_PLANES};
    return vga_vbe_mode(registers, &mode) ? mode.shown : (struct vga_range){0, 0};
}
