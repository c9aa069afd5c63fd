// SPDX-License-Identifier: Apache-2.0
// The VGA as a driver programs it, and the picture that results. Ports and indexes are spelt out as
// in IBM's reference, so that a wrong constant in the device does not cancel itself out.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/display/vga.h"
#include "hypervisor/link/screen/screen_render.h"

enum { SEQUENCER = 0x3c4, GRAPHICS = 0x3ce, CRTC = 0x3d4, STATUS = 0x3da, TEXT_AT = 0x18000 };
enum { XRES = 1, YRES, BPP, ENABLE, BANK, VIRT_WIDTH, VIRT_HEIGHT, X_OFFSET, Y_OFFSET, MEMORY };
enum { RED = 0x0000ff, GREEN = 0x00ff00, BLUE = 0xff0000, WHITE = 0xffffff };

struct world {
    struct pci bus;
    struct pci_device first;
    struct vga vga;
    struct screen_size size;
    uint8_t memory[VGA_MEMORY_BYTES];
    uint32_t pixels[VGA_WIDTH_MAX * VGA_HEIGHT_MAX];
};

// --- the driver ----------------------------------------------------------------------------------

static void out(struct world *w, unsigned port, uint8_t value)
{
    vga_port_write(&w->vga, (uint16_t)(port - VGA_PORT), value);
}

static uint8_t in(struct world *w, unsigned port)
{
    return vga_port_read(&w->vga, (uint16_t)(port - VGA_PORT));
}

static void set(struct world *w, unsigned port, uint8_t index, uint8_t value)
{
    out(w, port, index);
    out(w, port + 1, value);
}

static void set_attribute(struct world *w, uint8_t index, uint8_t value)
{
    in(w, STATUS);
    out(w, 0x3c0, 0x20 | index);
    out(w, 0x3c0, value);
}

static void set_color(struct world *w, uint8_t index, uint32_t color)
{
    out(w, 0x3c8, index);
    for (unsigned shift = 0; shift < 24; shift += 8)
        out(w, 0x3c9, (uint8_t)(color >> shift));
}

static void set_vbe(struct world *w, uint16_t index, uint16_t value)
{
    vga_vbe_port_write(&w->vga, 0, (const uint8_t *)&index, 2);
    vga_vbe_port_write(&w->vga, 1, (const uint8_t *)&value, 2);
}

static uint16_t get_vbe(struct world *w, uint16_t index)
{
    uint16_t value;
    vga_vbe_port_write(&w->vga, 0, (const uint8_t *)&index, 2);
    vga_vbe_port_read(&w->vga, 1, (uint8_t *)&value, 2);
    return value;
}

static void poke(struct world *w, uint32_t offset, uint8_t value)
{
    vga_window_write(&w->vga, offset, &value, 1);
}

static uint8_t peek(struct world *w, uint32_t offset)
{
    uint8_t value;
    vga_window_read(&w->vga, offset, &value, 1);
    return value;
}

// Two cells of 16 lines. Color 1 is red, 2 is green, 4 is blue and 15 is white.
static void set_planar_mode(struct world *w)
{
    set(w, SEQUENCER, 2, 0x0f);
    set(w, SEQUENCER, 4, 0x06);
    set(w, GRAPHICS, 6, 0x05);
    set(w, GRAPHICS, 8, 0xff);
    set(w, CRTC, 0x01, 1);
    set(w, CRTC, 0x12, 15);
    set(w, CRTC, 0x13, 1);
    set(w, CRTC, 0x17, 0xe3);
    set(w, CRTC, 0x18, 0xff);
    for (uint8_t i = 0; i < 16; i++)
        set_attribute(w, i, i);
    set_attribute(w, 0x10, 0x01);
    set_attribute(w, 0x12, 0x0f);
    set_color(w, 1, RED);
    set_color(w, 2, GREEN);
    set_color(w, 4, BLUE);
    set_color(w, 15, WHITE);
}

static void set_vbe_mode(struct world *w, uint16_t width, uint16_t height, uint16_t depth)
{
    set_vbe(w, ENABLE, 0);
    set_vbe(w, XRES, width);
    set_vbe(w, YRES, height);
    set_vbe(w, BPP, depth);
    set_vbe(w, ENABLE, 0x41);
    set_attribute(w, 0x10, 0x01);
}

// --- the monitor ---------------------------------------------------------------------------------

static void draw(struct world *w, bool is_lit)
{
    w->size = screen_size_of(&w->vga.registers);
    screen_render(&w->vga.registers, w->memory, is_lit, w->pixels);
}

static uint32_t pixel(const struct world *w, uint32_t x, uint32_t y)
{
    assert_true(x < w->size.width && y < w->size.height);
    return w->pixels[y * w->size.width + x];
}

static void on_place(void *context, uint64_t address)
{
    (void)context, (void)address;
}

static int set_up(void **state)
{
    struct world *w = *state = calloc(1, sizeof(*w));
    assert_non_null(w);
    pci_init(&w->bus);
    pci_add(&w->bus, &w->first, &(struct pci_identity){.vendor = 1});
    vga_init(&w->vga, &w->bus, w->memory, &(struct vga_wires){on_place, w});
    return 0;
}

static int tear_down(void **state)
{
    free(*state);
    return 0;
}

// --- cases ---------------------------------------------------------------------------------------

static void shows_text_in_a_loaded_font(void **state)
{
    struct world *w = *state;
    set_planar_mode(w);
    set(w, SEQUENCER, 2, 0x04);
    poke(w, 0xc4 * 32 + 3, 0x81);
    poke(w, 0xff * 32 + 3, 0x01);
    set(w, SEQUENCER, 2, 0x03);
    set(w, SEQUENCER, 4, 0x02);
    set(w, GRAPHICS, 5, 0x10);
    set(w, GRAPHICS, 6, 0x0e);
    set(w, CRTC, 0x09, 15);
    set(w, CRTC, 0x0a, 14);
    set(w, CRTC, 0x0b, 15);
    set_attribute(w, 0x10, 0x0c);
    set_attribute(w, 0x13, 8);
    vga_window_write(&w->vga, TEXT_AT, (const uint8_t[]){0xc4, 0x41, 0xff, 0x92}, 4);
    assert_int_equal(peek(w, TEXT_AT + 3), 0x92);
    assert_int_equal(peek(w, TEXT_AT - 1), 0xff);
    draw(w, true);
    assert_int_equal(w->size.width, 18);
    assert_int_equal(pixel(w, 0, 3), RED);
    assert_int_equal(pixel(w, 1, 3), BLUE);
    assert_int_equal(pixel(w, 8, 3), RED); // only line-drawing characters repeat their last dot
    assert_int_equal(pixel(w, 16, 3), GREEN);
    assert_int_equal(pixel(w, 17, 3), RED);
    assert_int_equal(pixel(w, 4, 14), RED); // the cursor
    draw(w, false);
    assert_int_equal(pixel(w, 16, 3), RED);
    assert_int_equal(pixel(w, 4, 14), BLUE);
}

static void has_all_write_modes(void **state)
{
    struct world *w = *state;
    set_planar_mode(w);
    set(w, GRAPHICS, 0, 0x01);
    set(w, GRAPHICS, 1, 0x03);
    set(w, GRAPHICS, 3, 7);
    poke(w, 0, 0x81); // mode 0: two planes from set/reset, and two rotated
    assert_memory_equal(w->memory, "\xff\x00\x03\x03", 4);
    peek(w, 0);
    set(w, GRAPHICS, 5, 1);
    poke(w, 0xffff, 0);
    assert_memory_equal(w->memory + 0x3fffc, "\xff\x00\x03\x03", 4);
    set(w, GRAPHICS, 5, 2);
    set(w, GRAPHICS, 3, 0x18); // XOR
    set(w, GRAPHICS, 8, 0x0f);
    poke(w, 1, 0x05);
    assert_memory_equal(w->memory + 4, "\xf0\x00\x0c\x03", 4);
    set(w, GRAPHICS, 5, 3);
    set(w, GRAPHICS, 3, 0);
    poke(w, 2, 0xf1);
    assert_memory_equal(w->memory + 8, "\xff\x00\x02\x02", 4);
    set(w, GRAPHICS, 5, 0x08); // read mode 1
    set(w, GRAPHICS, 2, 0x0d);
    set(w, GRAPHICS, 7, 0x0f);
    assert_int_equal(peek(w, 0), 0x03);
    set(w, GRAPHICS, 7, 0x01);
    assert_int_equal(peek(w, 0), 0xff);
}

static void scrolls_pans_and_splits(void **state)
{
    struct world *w = *state;
    set_planar_mode(w);
    poke(w, 0xffff, 0x01);
    set(w, SEQUENCER, 2, 0x02);
    poke(w, 0, 0x80);
    set(w, CRTC, 0x0c, 0xff);
    set(w, CRTC, 0x0d, 0xff);
    set(w, CRTC, 0x18, 9);
    set_attribute(w, 0x13, 7);
    set_attribute(w, 0x10, 0x21);
    draw(w, true);
    assert_int_equal(pixel(w, 0, 0), WHITE);
    assert_int_equal(pixel(w, 1, 0), GREEN); // the address wraps around
    assert_int_equal(pixel(w, 0, 9), 0);
    assert_int_equal(pixel(w, 0, 10), GREEN);
}

static void chains_four_planes_for_256_colors(void **state)
{
    struct world *w = *state;
    set_planar_mode(w);
    set(w, SEQUENCER, 4, 0x0e);
    set(w, GRAPHICS, 5, 0x40);
    set_color(w, 255, GREEN);
    poke(w, 8 + 5, 255);
    draw(w, true);
    assert_int_equal(pixel(w, 10, 1), GREEN);
    assert_int_equal(pixel(w, 12, 1), 0);
    out(w, 0x3c6, 0x01);
    draw(w, true);
    assert_int_equal(pixel(w, 10, 1), RED);
}

static void guards_its_registers(void **state)
{
    struct world *w = *state;
    set(w, CRTC, 0x11, 0x80);
    set(w, CRTC, 0x01, 79);
    assert_int_equal(in(w, CRTC + 1), 0);
    set(w, CRTC, 0x07, 0xff);
    assert_int_equal(in(w, CRTC + 1), 0x10);
    out(w, 0x3c2, 0); // monochrome
    assert_int_equal(in(w, CRTC + 1), 0xff);
    assert_int_equal(in(w, 0x3b5), 0x10);
    uint8_t first = in(w, 0x3ba);
    assert_int_equal(first ^ in(w, 0x3ba), 0x09);
    set_color(w, 255, WHITE);
    assert_int_equal(in(w, 0x3c8), 0);
    out(w, 0x3c7, 255);
    assert_int_equal(in(w, 0x3c9), 0x3f);
}

static void shows_each_vbe_depth(void **state)
{
    static const struct {
        uint16_t depth;
        uint8_t bytes[8]; // two pixels
    } modes[] = {{4, {0x80, 0x40}},
                 {8, {1, 2}},
                 {15, {0x00, 0x7c, 0xe0, 0x03}},
                 {16, {0x00, 0xf8, 0xe0, 0x07}},
                 {24, {0, 0, 0xff, 0, 0xff, 0}},
                 {32, {0, 0, 0xff, 0x55, 0, 0xff, 0, 0x55}}};
    struct world *w = *state;
    set_planar_mode(w);
    for (size_t i = 0; i < sizeof(modes) / sizeof(modes[0]); i++) {
        set_vbe_mode(w, 16, 2, modes[i].depth);
        memcpy(w->memory, modes[i].bytes, sizeof(modes[i].bytes));
        draw(w, true);
        assert_int_equal(pixel(w, 0, 0), RED);
        assert_int_equal(pixel(w, 1, 0), GREEN);
    }
}

static void has_a_largest_vbe_mode(void **state)
{
    struct world *w = *state;
    set_vbe(w, ENABLE, 0x02);
    assert_int_equal(get_vbe(w, XRES), 2560);
    assert_int_equal(get_vbe(w, YRES), 1600);
    assert_int_equal(get_vbe(w, MEMORY), 256);
    set_vbe_mode(w, 2560, 1600, 32);
    assert_int_equal(get_vbe(w, VIRT_HEIGHT), 1638);
    set_vbe(w, Y_OFFSET, 38);
    w->memory[1638 * 2560 * 4 - 2] = 0xff;
    draw(w, true);
    assert_int_equal(pixel(w, 2559, 1599), RED);
    set_vbe(w, Y_OFFSET, 39);
    assert_int_equal(vga_shown_range(&w->vga.registers).bytes, 0);
    set_vbe_mode(w, UINT16_MAX, UINT16_MAX, 32);
    draw(w, true);
    assert_int_equal(w->size.width, 640);
}

static void marks_what_it_writes_for_a_migration(void **state)
{
    struct world *w = *state;
    w->memory[4096] = w->memory[8192] = 1;
    set_vbe_mode(w, 32, 64, 32);
    assert_int_equal(w->memory[4096], 0);
    assert_int_equal(w->memory[8192], 1);
    assert_int_equal(w->vga.written[0], 0x03);
    set_vbe(w, BANK, 255);
    set_vbe(w, BANK, 256);
    vga_window_write(&w->vga, 0xffff, (const uint8_t[]){7, 8}, 2);
    assert_int_equal(w->memory[VGA_MEMORY_BYTES - 1], 7);
    assert_int_equal(w->vga.written[VGA_WRITTEN_WORDS - 1], UINT64_C(1) << 63);
}

static void continues_after_a_migration(void **state)
{
    struct world *w = *state, *other;
    uint8_t bytes[4096];
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    set_planar_mode(w);
    poke(w, 0, 0x5a);
    peek(w, 0);
    set(w, GRAPHICS, 5, 1);
    out(w, 0x3c8, 15); // in the middle of a color
    out(w, 0x3c9, 0x3f);
    vga_state(&w->vga, &saved);
    set_up((void **)&other);
    vga_state(&other->vga, &(struct device_state){bytes, saved.length, 0, true, false});
    out(other, 0x3c9, 0);
    out(other, 0x3c9, 0);
    poke(other, 0, 0);
    draw(other, true);
    assert_int_equal(pixel(other, 0, 0), 0);
    assert_int_equal(pixel(other, 1, 0), RED);
    free(other);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(shows_text_in_a_loaded_font), CASE(has_all_write_modes),
        CASE(scrolls_pans_and_splits),     CASE(chains_four_planes_for_256_colors),
        CASE(guards_its_registers),        CASE(shows_each_vbe_depth),
        CASE(has_a_largest_vbe_mode),      CASE(marks_what_it_writes_for_a_migration),
        CASE(continues_after_a_migration),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
