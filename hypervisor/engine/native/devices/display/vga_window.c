// SPDX-License-Identifier: Apache-2.0
// Video memory as the guest reaches it below 1 MiB: through the graphics controller's latches and
// logic, or as a bank of a VBE mode.
#include <string.h>

#include "hypervisor/engine/native/devices/display/vga.h"

enum {
    BANK_BYTES = 0x10000,
    ALL_PLANES = 0x0f,
    MEMORY_MODE_SEQUENTIAL = 0x04, // else writes alternate between even and odd planes
    MEMORY_MODE_CHAIN_4 = 0x08,
    MODE_WRITE = 0x03,
    MODE_COMPARES = 0x08,
    MODE_ODD_EVEN = 0x10, // for reads
};

struct access {
    uint32_t cell;
    uint8_t planes;     // that a write can reach, a bit each
    uint8_t read_plane; // 0 to 3
};

void vga_mark_written(struct vga *vga, struct vga_range range)
{
    uint32_t end = (range.first + range.bytes + VGA_PAGE_BYTES - 1) / VGA_PAGE_BYTES;
    for (uint32_t page = range.first / VGA_PAGE_BYTES; page < end; page++)
        vga->written[page / 64] |= UINT64_C(1) << page % 64;
}

// --- addresses -----------------------------------------------------------------------------------

static bool is_packed(const struct vga_registers *registers)
{
    return vga_is_vbe(registers) && registers->vbe[VGA_VBE_DEPTH] != 4;
}

// Makes `*offset` count from the part of the window that is decoded. False if it is outside.
static bool translate(const struct vga_registers *registers, uint32_t *offset)
{
    static const struct vga_range maps[] = {
        {0, VGA_WINDOW_BYTES}, {0, BANK_BYTES}, {0x10000, 0x8000}, {0x18000, 0x8000}};
    bool is_vbe = vga_is_vbe(registers);
    struct vga_range map = maps[is_vbe ? 1 : registers->graphics[VGA_GRAPHICS_MISC] >> 2 & 3];
    if (*offset - map.first >= map.bytes)
        return false;
    *offset = (*offset - map.first) % BANK_BYTES;
    *offset += is_vbe ? (uint32_t)registers->vbe[VGA_VBE_BANK] * BANK_BYTES : 0;
    return *offset < (is_packed(registers) ? VGA_MEMORY_BYTES : VGA_MEMORY_BYTES / VGA_PLANES);
}

// Real hardware leaves gaps between the cells of chained planes, and skips them when it displays.
// Neither is done here.
static struct access locate(const struct vga_registers *registers, uint32_t offset,
                            bool is_odd_even)
{
    uint8_t selected = registers->graphics[VGA_GRAPHICS_READ_MAP] & 3;
    if ((registers->sequencer[VGA_SEQUENCER_MEMORY_MODE] & MEMORY_MODE_CHAIN_4) != 0)
        return (struct access){offset / 4, 1 << offset % 4, offset % 4};
    if (is_odd_even)
        return (struct access){offset / 2, 0x05 << offset % 2, (selected & 2) | offset % 2};
    return (struct access){offset, ALL_PLANES, selected};
}

// --- reading -------------------------------------------------------------------------------------

// Eight pixels of one color, in one plane.
static uint8_t spread(uint8_t color, unsigned plane)
{
    return (color >> plane & 1) != 0 ? 0xff : 0;
}

static uint8_t compare_latches(const struct vga *vga)
{
    const uint8_t *graphics = vga->registers.graphics;
    uint8_t differ = 0;
    for (unsigned plane = 0; plane < VGA_PLANES; plane++)
        differ |= (vga->latches[plane] ^ spread(graphics[VGA_GRAPHICS_COLOR_COMPARE], plane)) &
                  spread(graphics[VGA_GRAPHICS_COLOR_CARE], plane);
    return (uint8_t)~differ;
}

static uint8_t read_byte(struct vga *vga, uint32_t offset)
{
    const struct vga_registers *registers = &vga->registers;
    uint8_t mode = registers->graphics[VGA_GRAPHICS_MODE];
    if (!translate(registers, &offset))
        return 0xff;
    if (is_packed(registers))
        return vga->memory[offset];
    struct access access = locate(registers, offset, (mode & MODE_ODD_EVEN) != 0);
    memcpy(vga->latches, vga->memory + access.cell * VGA_PLANES, VGA_PLANES);
    return (mode & MODE_COMPARES) != 0 ? compare_latches(vga) : vga->latches[access.read_plane];
}

void vga_window_read(void *vga, uint32_t offset, uint8_t *bytes, unsigned size)
{
    for (unsigned i = 0; i < size; i++)
        bytes[i] = read_byte(vga, offset + i);
}

// --- writing -------------------------------------------------------------------------------------

static uint8_t combine(unsigned operation, uint8_t data, uint8_t latch)
{
    enum { AND = 1, OR, XOR };
    return operation == AND   ? data & latch
           : operation == OR  ? data | latch
           : operation == XOR ? data ^ latch
                              : data;
}

// What a plane gets when the guest writes `value`.
static uint8_t compute(const struct vga *vga, unsigned plane, uint8_t value)
{
    enum { WRITE_DATA, WRITE_LATCHES, WRITE_COLOR, WRITE_MASK };
    const uint8_t *graphics = vga->registers.graphics;
    unsigned count = graphics[VGA_GRAPHICS_ROTATE] & 7;
    uint8_t rotated = (uint8_t)(value >> count | value << (8 - count));
    uint8_t latch = vga->latches[plane], mask = graphics[VGA_GRAPHICS_BIT_MASK];
    uint8_t data = spread(graphics[VGA_GRAPHICS_SET_RESET], plane);
    switch (graphics[VGA_GRAPHICS_MODE] & MODE_WRITE) {
    case WRITE_DATA:
        data = spread(graphics[VGA_GRAPHICS_ENABLE_SET_RESET], plane) != 0 ? data : rotated;
        break;
    case WRITE_LATCHES:
        return latch;
    case WRITE_COLOR:
        data = spread(value, plane);
        break;
    case WRITE_MASK:
        mask &= rotated;
        break;
    }
    data = combine(graphics[VGA_GRAPHICS_ROTATE] >> 3 & 3, data, latch);
    return (data & mask) | (latch & ~mask);
}

static void store(struct vga *vga, uint32_t offset, uint8_t value)
{
    vga->memory[offset] = value;
    vga_mark_written(vga, (struct vga_range){offset, 1});
}

static void write_planes(struct vga *vga, uint32_t offset, uint8_t value)
{
    const uint8_t *sequencer = vga->registers.sequencer;
    bool is_odd_even = (sequencer[VGA_SEQUENCER_MEMORY_MODE] & MEMORY_MODE_SEQUENTIAL) == 0;
    struct access access = locate(&vga->registers, offset, is_odd_even);
    for (unsigned plane = 0; plane < VGA_PLANES; plane++) {
        if (spread(access.planes & sequencer[VGA_SEQUENCER_MAP_MASK], plane) != 0)
            store(vga, access.cell * VGA_PLANES + plane, compute(vga, plane, value));
    }
}

void vga_window_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    struct vga *vga = context;
    for (unsigned i = 0; i < size; i++) {
        uint32_t at = offset + i;
        if (!translate(&vga->registers, &at))
            continue;
        if (is_packed(&vga->registers))
            store(vga, at, bytes[i]);
        else
            write_planes(vga, at, bytes[i]);
    }
}
