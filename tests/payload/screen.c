// SPDX-License-Identifier: Apache-2.0
// Orders for a VM with a screen: a driver for its VGA, keyboard and pointer.
#include "tests/payload/payload.h"

enum { WIDTH = 640, HEIGHT = 480, WINDOW = 0xa0000, RUN_PIXELS = 8 };
enum { KEYBOARD_DATA = 0x60, KEYBOARD_STATUS = 0x64 };
enum { POINTER_DATA = 39, POINTER_STATUS, POINTER_COMMAND };

#define FRAME_BUFFER_BAR UINT32_C(0x80000c10) // slot 1, function 4

static void write_vbe(uint16_t index, uint16_t value)
{
    __asm__ volatile("outw %0, %1" : : "a"(index), "d"((uint16_t)0x1ce));
    __asm__ volatile("outw %0, %1" : : "a"(value), "d"((uint16_t)0x1cf));
}

static void select_bar(void)
{
    __asm__ volatile("outl %0, %1" : : "a"(FRAME_BUFFER_BAR), "d"((uint16_t)0xcf8));
}

static volatile uint32_t *frame_buffer(void)
{
    select_bar();
    return (uint32_t *)((uintptr_t)port_read(0xcff) << 24);
}

static void call_pointer(uint32_t call, uint32_t argument, uint32_t words[4])
{
    __asm__ volatile("inl %%dx, %%eax"
                     : "=a"(words[0]), "=b"(words[1]), "=c"(words[2]), "=d"(words[3])
                     : "a"(0x564d5868), "b"(argument), "c"(call), "d"(0x5658));
}

void screen_start(uint64_t ignored)
{
    enum { VBE_WIDTH = 1, VBE_HEIGHT, VBE_DEPTH, VBE_ENABLE };
    uint32_t words[4];
    (void)ignored;
    write_vbe(VBE_WIDTH, WIDTH);
    write_vbe(VBE_HEIGHT, HEIGHT);
    write_vbe(VBE_DEPTH, 32);
    write_vbe(VBE_ENABLE, 0x41);
    port_write(0x3c0, 0x20);
    call_pointer(POINTER_COMMAND, 0x45414552, words); // enable
    call_pointer(POINTER_DATA, 1, words);
    call_pointer(POINTER_COMMAND, 0x53424152, words); // absolute
}

void screen_paint(uint64_t color)
{
    for (unsigned x = 0; x < RUN_PIXELS; x++) {
        ((volatile uint32_t *)WINDOW)[x] = (uint32_t)color;
        frame_buffer()[(HEIGHT - 1) * WIDTH + x] = (uint32_t)color;
    }
}

void screen_move(uint64_t top_byte)
{
    select_bar();
    port_write(0xcff, (uint8_t)top_byte);
}

void screen_tell_keys(uint64_t ignored)
{
    (void)ignored;
    while ((port_read(KEYBOARD_STATUS) & 1) != 0)
        say_number(" ", port_read(KEYBOARD_DATA));
}

void screen_tell_pointer(uint64_t ignored)
{
    uint32_t words[4];
    (void)ignored;
    for (call_pointer(POINTER_STATUS, 0, words); (uint16_t)words[0] >= 4;
         call_pointer(POINTER_STATUS, 0, words)) {
        call_pointer(POINTER_DATA, 4, words);
        say_number(" ", words[0]);
        say_number(",", words[1] * WIDTH >> 16);
        say_number(",", words[2] * HEIGHT >> 16);
    }
}
