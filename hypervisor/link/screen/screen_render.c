// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/screen/screen_render.h"

#include <string.h>

enum {
    CLOCKING_8_DOTS = 0x01,
    CLOCKING_HALF = 0x08,
    CLOCKING_SCREEN_OFF = 0x20,
    MODE_GRAPHICS = 0x01, // in VGA_ATTRIBUTE_MODE, as the next four
    MODE_LINE_GRAPHICS = 0x04,
    MODE_BLINKS = 0x08,
    MODE_SPLIT_IS_FIXED = 0x20,
    MODE_SELECTS_COLORS = 0x80,
    SHIFT_CGA = 0x20, // in VGA_GRAPHICS_MODE, as the next
    SHIFT_256 = 0x40,
    CURSOR_OFF = 0x20,
    SCAN_DOUBLED = 0x80,
    ROW_MASK = 0x1f,
    DOTS_MAX = (256 + 1) * 9, // of a line, with one more cell for panning
};

static const struct screen_size blank_size = {640, 480};

struct drawing {
    const struct vga_registers *registers;
    const uint8_t *memory;
    bool is_lit;
    uint32_t dac[VGA_COLORS];
    uint32_t colors[16]; // through the attribute controller
};

// --- colors --------------------------------------------------------------------------------------

static uint32_t color_of(uint32_t red, uint32_t green, uint32_t blue)
{
    return red | green << 8 | blue << 16;
}

// To eight bits, so that the largest value is white.
static uint32_t widen(uint32_t value, unsigned bits)
{
    value &= (1u << bits) - 1;
    return value << (8 - bits) | value >> (2 * bits - 8);
}

static void find_colors(struct drawing *drawing)
{
    const struct vga_registers *registers = drawing->registers;
    const uint8_t *attribute = registers->attribute;
    unsigned bits = (registers->vbe[VGA_VBE_ENABLE] & VGA_VBE_WIDE_DAC) != 0 ? 8 : 6;
    for (unsigned i = 0; i < VGA_COLORS; i++) {
        const uint8_t *color = registers->palette[i & registers->pixel_mask];
        drawing->dac[i] =
            color_of(widen(color[0], bits), widen(color[1], bits), widen(color[2], bits));
    }
    uint8_t selected = (attribute[VGA_ATTRIBUTE_MODE] & MODE_SELECTS_COLORS) != 0 ? 0xf0 : 0xc0;
    for (unsigned i = 0; i < 16; i++) {
        uint8_t low = attribute[i & attribute[VGA_ATTRIBUTE_PLANE_ENABLE]] & ~selected;
        drawing->colors[i] =
            drawing->dac[low | (attribute[VGA_ATTRIBUTE_COLOR_SELECT] << 4 & selected)];
    }
}

static unsigned planar_pixel(const uint8_t *cell, unsigned dot)
{
    unsigned value = 0;
    for (unsigned plane = 0; plane < VGA_PLANES; plane++)
        value |= (cell[plane] >> (7 - dot) & 1u) << plane;
    return value;
}

// --- VBE modes -----------------------------------------------------------------------------------

static uint32_t vbe_pixel(const struct drawing *drawing, uint32_t depth, const uint8_t *line,
                          size_t x)
{
    if (depth >= 24) {
        const uint8_t *bytes = line + x * (depth / 8);
        return color_of(bytes[2], bytes[1], bytes[0]);
    }
    if (depth == 4)
        return drawing->colors[planar_pixel(line + x / 8 * VGA_PLANES, x % 8)];
    if (depth == 8)
        return drawing->dac[line[x]];
    uint32_t word = line[2 * x] | (uint32_t)line[2 * x + 1] << 8, green_bits = depth - 10;
    return color_of(widen(word >> (5 + green_bits), 5), widen(word >> 5, green_bits),
                    widen(word, 5));
}

static void draw_vbe(const struct drawing *drawing, const struct vga_vbe_mode *mode,
                     uint32_t *pixels)
{
    for (size_t y = 0; y < mode->height; y++) {
        const uint8_t *line = drawing->memory + mode->shown.first + y * mode->stride;
        for (size_t x = 0; x < mode->width; x++)
            *pixels++ = vbe_pixel(drawing, mode->depth, line, x);
    }
}

// --- IBM's modes ---------------------------------------------------------------------------------

static bool has_mode(const struct vga_registers *registers, uint8_t bit)
{
    return (registers->attribute[VGA_ATTRIBUTE_MODE] & bit) != 0;
}

static bool has_clocking(const struct vga_registers *registers, uint8_t bit)
{
    return (registers->sequencer[VGA_SEQUENCER_CLOCKING] & bit) != 0;
}

static unsigned dots_of_cell(const struct vga_registers *registers)
{
    return has_mode(registers, MODE_GRAPHICS) || has_clocking(registers, CLOCKING_8_DOTS) ? 8 : 9;
}

static unsigned crtc_word(const uint8_t *crtc, enum vga_crtc high)
{
    return (unsigned)crtc[high] << 8 | crtc[high + 1];
}

static unsigned bit_of(unsigned value, unsigned from, unsigned to)
{
    return (value >> from & 1) << to;
}

static const uint8_t *cell_at(const struct drawing *drawing, unsigned address)
{
    return drawing->memory + (size_t)(address % VGA_CELLS) * VGA_PLANES;
}

// Nine dots, the leftmost in bit 8.
static unsigned glyph_row(const struct drawing *drawing, uint8_t character, uint8_t attribute,
                          unsigned row)
{
    enum { SECOND_FONT = 0x08, FONT_PLANE = 2, GLYPH_ROWS = 32 };
    unsigned fonts = drawing->registers->sequencer[VGA_SEQUENCER_FONTS];
    unsigned font = (attribute & SECOND_FONT) != 0 ? (fonts >> 2 & 3) << 1 | bit_of(fonts, 5, 0)
                                                   : (fonts & 3) << 1 | bit_of(fonts, 4, 0);
    unsigned dots = cell_at(drawing, (font * 256 + character) * GLYPH_ROWS + row)[FONT_PLANE];
    bool joins = has_mode(drawing->registers, MODE_LINE_GRAPHICS) && (character & 0xe0) == 0xc0;
    return dots << 1 | (joins ? dots & 1 : 0);
}

static bool is_cursor(const struct drawing *drawing, unsigned address, unsigned row)
{
    const uint8_t *crtc = drawing->registers->crtc;
    return drawing->is_lit && address % VGA_CELLS == crtc_word(crtc, VGA_CRTC_CURSOR) &&
           (crtc[VGA_CRTC_CURSOR_START] & CURSOR_OFF) == 0 &&
           row >= (crtc[VGA_CRTC_CURSOR_START] & ROW_MASK) &&
           row <= (crtc[VGA_CRTC_CURSOR_END] & ROW_MASK);
}

// Writes nine dots, of which the next cell may replace the last.
static void draw_text_cell(const struct drawing *drawing, unsigned address, unsigned row,
                           uint32_t *dots)
{
    enum { ALL = 0x1ff, BLINKS = 0x80, UNDERLINE_MASK = 0x77, UNDERLINED = 0x01 };
    const uint8_t *cell = cell_at(drawing, address);
    uint8_t attribute = cell[1];
    bool blinks = has_mode(drawing->registers, MODE_BLINKS) && (attribute & BLINKS) != 0;
    unsigned lit = glyph_row(drawing, cell[0], attribute, row);
    if ((attribute & UNDERLINE_MASK) == UNDERLINED &&
        row == (drawing->registers->crtc[VGA_CRTC_UNDERLINE] & ROW_MASK))
        lit = ALL;
    if (blinks && !drawing->is_lit)
        lit = 0;
    if (is_cursor(drawing, address, row))
        lit = ALL;
    unsigned background = attribute >> 4 & (blinks ? 0x07 : 0x0f);
    for (unsigned dot = 0; dot < 9; dot++)
        dots[dot] = drawing->colors[(lit >> (8 - dot) & 1) != 0 ? attribute & 0x0f : background];
}

// The modes of the CGA and the Hercules card keep the scan lines of a row in separate banks.
static unsigned interleave(const uint8_t *crtc, unsigned address, unsigned row)
{
    enum { BYTE_MODE = 0x40 };
    unsigned first_bit = (crtc[VGA_CRTC_MODE] & BYTE_MODE) != 0 ? 13 : 12;
    unsigned replaced = (~crtc[VGA_CRTC_MODE] & 3u) << first_bit;
    return (address & ~replaced) | (row << first_bit & replaced);
}

static unsigned cga_pixel(const uint8_t *cell, unsigned dot)
{
    unsigned shift = 6 - dot % 4 * 2;
    return (cell[dot / 4] >> shift & 3u) | (cell[2 + dot / 4] >> shift & 3u) << 2;
}

static void draw_graphics_cell(const struct drawing *drawing, unsigned address, unsigned row,
                               uint32_t *dots)
{
    const uint8_t *cell = cell_at(drawing, interleave(drawing->registers->crtc, address, row));
    uint8_t mode = drawing->registers->graphics[VGA_GRAPHICS_MODE];
    for (unsigned dot = 0; dot < 8; dot++)
        dots[dot] = (mode & SHIFT_256) != 0   ? drawing->dac[cell[dot / 2]]
                    : (mode & SHIFT_CGA) != 0 ? drawing->colors[cga_pixel(cell, dot)]
                                              : drawing->colors[planar_pixel(cell, dot)];
}

struct scan_line {
    unsigned address; // of its first cell
    unsigned row;     // within that cell
    unsigned panning; // dots that are left out
};

// Below the line that the CRTC compares with, the screen shows memory from address 0.
static struct scan_line find_scan_line(const struct vga_registers *registers, unsigned y)
{
    const uint8_t *crtc = registers->crtc;
    unsigned split = crtc[VGA_CRTC_LINE_COMPARE] | bit_of(crtc[VGA_CRTC_OVERFLOW], 4, 8) |
                     bit_of(crtc[VGA_CRTC_SCAN_LINES], 6, 9);
    bool is_below = y > split;
    unsigned line = is_below ? y - split - 1 : y;
    line /= (crtc[VGA_CRTC_SCAN_LINES] & SCAN_DOUBLED) != 0 ? 2 : 1;
    line += is_below ? 0 : crtc[VGA_CRTC_PRESET_ROW] & ROW_MASK;
    unsigned rows = (crtc[VGA_CRTC_SCAN_LINES] & ROW_MASK) + 1;
    unsigned start = crtc_word(crtc, VGA_CRTC_START) + (crtc[VGA_CRTC_PRESET_ROW] >> 5 & 3);
    unsigned panning = registers->attribute[VGA_ATTRIBUTE_PANNING] & 0x0f;
    bool is_panned = panning < 8 && !(is_below && has_mode(registers, MODE_SPLIT_IS_FIXED));
    return (struct scan_line){(is_below ? 0 : start) + line / rows * 2 * crtc[VGA_CRTC_OFFSET],
                              line % rows, is_panned ? panning + dots_of_cell(registers) - 8 : 0};
}

static void draw_scan_line(const struct drawing *drawing, unsigned y, uint32_t *pixels,
                           uint32_t width)
{
    const struct vga_registers *registers = drawing->registers;
    struct scan_line line = find_scan_line(registers, y);
    unsigned step = dots_of_cell(registers), shift = has_clocking(registers, CLOCKING_HALF);
    uint32_t dots[DOTS_MAX] = {0};
    for (unsigned cell = 0; cell <= registers->crtc[VGA_CRTC_COLUMNS] + 1u; cell++) {
        if (has_mode(registers, MODE_GRAPHICS))
            draw_graphics_cell(drawing, line.address + cell, line.row, dots + cell * step);
        else
            draw_text_cell(drawing, line.address + cell, line.row, dots + cell * step);
    }
    for (uint32_t x = 0; x < width; x++)
        pixels[x] = dots[(x >> shift) + line.panning];
}

// False for a CRTC that has not been programmed.
static bool find_crtc_size(const struct vga_registers *registers, struct screen_size *size)
{
    const uint8_t *crtc = registers->crtc;
    unsigned last_line = crtc[VGA_CRTC_LINES] | bit_of(crtc[VGA_CRTC_OVERFLOW], 1, 8) |
                         bit_of(crtc[VGA_CRTC_OVERFLOW], 6, 9);
    unsigned width = (crtc[VGA_CRTC_COLUMNS] + 1u) * dots_of_cell(registers)
                     << has_clocking(registers, CLOCKING_HALF);
    *size = (struct screen_size){width < VGA_WIDTH_MAX ? width : VGA_WIDTH_MAX, last_line + 1};
    return crtc[VGA_CRTC_COLUMNS] != 0 && last_line != 0;
}

// --- the screen ----------------------------------------------------------------------------------

struct screen_size screen_size_of(const struct vga_registers *registers)
{
    struct vga_vbe_mode mode;
    struct screen_size size;
    if (!vga_is_vbe(registers))
        return find_crtc_size(registers, &size) ? size : blank_size;
    return vga_vbe_mode(registers, &mode) ? (struct screen_size){mode.width, mode.height}
                                          : blank_size;
}

bool screen_blinks(const struct vga_registers *registers)
{
    return !vga_is_vbe(registers) && !has_mode(registers, MODE_GRAPHICS);
}

void screen_render(const struct vga_registers *registers, const uint8_t *memory, bool is_lit,
                   uint32_t *pixels)
{
    struct drawing drawing = {.registers = registers, .memory = memory, .is_lit = is_lit};
    struct vga_vbe_mode mode;
    struct screen_size size;
    bool shows = (registers->attribute_index & VGA_ATTRIBUTE_SHOWS) != 0;
    find_colors(&drawing);
    if (shows && vga_is_vbe(registers) && vga_vbe_mode(registers, &mode)) {
        draw_vbe(&drawing, &mode, pixels);
    } else if (shows && !vga_is_vbe(registers) && find_crtc_size(registers, &size) &&
               !has_clocking(registers, CLOCKING_SCREEN_OFF)) {
        for (unsigned y = 0; y < size.height; y++)
            draw_scan_line(&drawing, y, pixels + (size_t)y * size.width, size.width);
    } else {
        size = screen_size_of(registers);
        memset(pixels, 0, (size_t)size.width * size.height * sizeof(*pixels));
    }
}
