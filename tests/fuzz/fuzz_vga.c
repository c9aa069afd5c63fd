// SPDX-License-Identifier: Apache-2.0
// A hostile guest drives the VGA, and its state is changed on the way to another host. The picture
// that results is drawn into a buffer of exactly its size.
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/display/vga.h"
#include "hypervisor/link/screen/screen_render.h"
#include "tests/fuzz/fuzz.h"

enum { STEPS_MAX = 128, REGISTERS_BAR = 2 };
enum action { PORT, PORT_READ, INDEXED, VBE, BAR, BAR_READ, WINDOW, WINDOW_READ, MIGRATE, ACTIONS };
enum mark { TEXT_DRAWN, GRAPHICS_DRAWN, VBE_DRAWN, WRITTEN, LOADED };
static const char *const marks[] = {"text is drawn",       "graphics are drawn",
                                    "a VBE mode is drawn", "memory is written",
                                    "a state is loaded",   NULL};

struct step {
    uint8_t action, size;
    uint16_t place;
    uint32_t value;
};

static struct vga vga;
static uint8_t memory[VGA_MEMORY_BYTES];

static void on_place(void *context, uint64_t address)
{
    (void)context;
    CHECK(address % VGA_MEMORY_BYTES == 0);
}

static void migrate(const struct step *step)
{
    static uint8_t bytes[4096];
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    vga_state(&vga, &saved);
    CHECK(!saved.is_cut);
    memcpy(bytes + step->place % saved.length, &step->value, 1u << step->size % 3);
    vga_state(&vga, &(struct device_state){bytes, saved.length, 0, true, false});
}

// One register of the attribute controller, the sequencer, the graphics controller or the CRTC.
static void write_indexed(unsigned group, uint8_t index, uint8_t value)
{
    static const uint16_t ports[][2] = {
        {0x3c0, 0x3c0}, {0x3c4, 0x3c5}, {0x3ce, 0x3cf}, {0x3d4, 0x3d5}};
    vga_port_write(&vga, ports[group % 4][0] - VGA_PORT, index);
    vga_port_write(&vga, ports[group % 4][1] - VGA_PORT, value);
}

static void take_step(const struct step *step)
{
    const struct pci_bar *bar = &vga.pci.bars[REGISTERS_BAR];
    uint32_t in_window = step->place | (step->size & 0x80u) << 9;
    unsigned size = 1u << step->size % 4;
    uint8_t bytes[8] = {0};
    memcpy(bytes, &step->value, sizeof(step->value));
    switch (step->action % ACTIONS) {
    case PORT:
        vga_port_write(&vga, step->place % VGA_PORTS, bytes[0]);
        break;
    case PORT_READ:
        vga_port_read(&vga, step->place % VGA_PORTS);
        break;
    case INDEXED:
        write_indexed(step->size, (uint8_t)step->place, bytes[0]);
        break;
    case VBE:
        vga_vbe_port_write(&vga, 0, (const uint8_t *)&step->place, 2);
        vga_vbe_port_write(&vga, 1, bytes, size);
        vga_vbe_port_read(&vga, step->size % VGA_VBE_PORTS, bytes, size);
        break;
    case BAR:
        bar->write(&vga, step->place % bar->bytes, bytes, size);
        break;
    case BAR_READ:
        bar->read(&vga, step->place % bar->bytes, bytes, size);
        break;
    case WINDOW:
        vga_window_write(&vga, in_window, bytes, size);
        break;
    case WINDOW_READ:
        vga_window_read(&vga, in_window, bytes, size);
        break;
    default:
        migrate(step);
    }
}

static enum mark draw(bool is_lit)
{
    const struct vga_registers *registers = &vga.registers;
    struct screen_size size = screen_size_of(registers);
    struct vga_range shown = vga_shown_range(registers);
    CHECK(size.width - 1 < VGA_WIDTH_MAX && size.height - 1 < VGA_HEIGHT_MAX);
    CHECK((uint64_t)shown.first + shown.bytes <= VGA_MEMORY_BYTES);
    uint32_t *pixels = memory_resize(NULL, (size_t)size.width * size.height, sizeof(*pixels));
    screen_render(registers, memory, is_lit, pixels);
    free(pixels);
    return vga_is_vbe(registers)      ? VBE_DRAWN
           : screen_blinks(registers) ? TEXT_DRAWN
                                      : GRAPHICS_DRAWN;
}

// A write that was not marked would be lost in a migration, and stays behind here.
static bool clear_written(void)
{
    static const uint8_t zeroes[VGA_CELLS * VGA_PLANES];
    bool is_written = false;
    for (size_t page = 0; page < VGA_MEMORY_BYTES / VGA_PAGE_BYTES; page++) {
        if ((vga.written[page / 64] >> page % 64 & 1) != 0) {
            memset(memory + page * VGA_PAGE_BYTES, 0, VGA_PAGE_BYTES);
            is_written = true;
        }
    }
    CHECK(memcmp(memory, zeroes, sizeof(zeroes)) == 0);
    return is_written;
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    static struct pci bus;
    static struct pci_device first;
    struct fuzz_script script = {bytes, length};
    uint64_t reached = 0;
    first = (struct pci_device){.context = NULL};
    pci_init(&bus);
    pci_add(&bus, &first, &(struct pci_identity){.vendor = 1});
    vga_init(&vga, &bus, memory, &(struct vga_wires){on_place, NULL});
    for (unsigned i = 0; i < STEPS_MAX && script.left > 0; i++) {
        struct step step;
        fuzz_take(&script, &step, sizeof(step));
        take_step(&step);
        reached |= (uint64_t)(step.action % ACTIONS == MIGRATE) << LOADED;
    }
    reached |= 1 << draw(length % 2 == 0);
    return reached | (uint64_t)clear_written() << WRITTEN;
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    enum { ATTRIBUTE, SEQUENCER, GRAPHICS, CRTC };
    static const struct step common[] = {
        {INDEXED, CRTC, VGA_CRTC_COLUMNS, 3},
        {INDEXED, CRTC, VGA_CRTC_LINES, 15},
        {INDEXED, SEQUENCER, VGA_SEQUENCER_MAP_MASK, 0x0f},
        {INDEXED, GRAPHICS, VGA_GRAPHICS_BIT_MASK, 0xff},
        {INDEXED, ATTRIBUTE, VGA_ATTRIBUTE_SHOWS | VGA_ATTRIBUTE_PLANE_ENABLE, 0x0f},
        {WINDOW, 1, 0, 0x0741},
    };
    static const struct step scripts[][5] = {
        {{WINDOW_READ, 2, 0, 0}, {PORT, 0, 0x19, 1}, {PORT_READ, 0, 0x19, 0}, {MIGRATE, 0, 300, 0}},
        {{INDEXED, ATTRIBUTE, VGA_ATTRIBUTE_SHOWS | VGA_ATTRIBUTE_MODE, 1},
         {INDEXED, GRAPHICS, VGA_GRAPHICS_MODE, 0x40},
         {BAR, 1, 0x404, 0x0e04},
         {BAR_READ, 2, 0x514, 0}},
        {{VBE, 1, VGA_VBE_WIDTH, 16},
         {VBE, 1, VGA_VBE_HEIGHT, 16},
         {VBE, 1, VGA_VBE_DEPTH, 32},
         {VBE, 1, VGA_VBE_ENABLE, VGA_VBE_ENABLED},
         {VBE, 1, VGA_VBE_BANK, 255}},
    };
    if (number >= sizeof(scripts) / sizeof(scripts[0]))
        return 0;
    memcpy(bytes, common, sizeof(common));
    memcpy(bytes + sizeof(common), scripts[number], sizeof(scripts[0]));
    return sizeof(common) + sizeof(scripts[0]);
}

const struct fuzz_target fuzz_target = {.name = "vga", .run = run, .seed = seed, .marks = marks};
