// SPDX-License-Identifier: Apache-2.0
// The keyboard and the pointer from a viewer's events to the bytes that a driver reads. Commands
// and scan codes are spelt out as in IBM's and Microsoft's references.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/input/i8042.h"
#include "hypervisor/engine/native/devices/input/vmmouse.h"
#include "hypervisor/link/screen/screen_keys.h"
#include "hypervisor/link/vnc/vnc_input.h"

enum { MAGIC = 0x564d5868, GET_DATA = 39, GET_STATUS, SEND_COMMAND };

struct world {
    struct i8042 controller;
    struct vmmouse pointer;
    struct vnc_input viewer;
    unsigned interrupts[16], resets;
    uint32_t registers[VMMOUSE_REGISTERS];
    uint8_t bytes[1024];
};

static void on_interrupt(void *context, unsigned line)
{
    ((struct world *)context)->interrupts[line]++;
}

static void on_reset(void *context)
{
    ((struct world *)context)->resets++;
}

static void on_input(void *context, const struct screen_input *input)
{
    struct world *w = context;
    if (input->kind == SCREEN_POINTER)
        vmmouse_move(&w->pointer, &w->controller.mouse, &input->pointer);
    else
        ps2_keyboard_key(&w->controller.keyboard, input->key, input->kind == SCREEN_KEY_DOWN);
    i8042_update(&w->controller);
}

static int set_up(void **state)
{
    struct world *w = *state = calloc(1, sizeof(*w));
    assert_non_null(w);
    i8042_init(&w->controller, &(struct i8042_wires){on_interrupt, on_reset, w});
    w->viewer = (struct vnc_input){.send = on_input, .context = w};
    return 0;
}

static int tear_down(void **state)
{
    free(*state);
    return 0;
}

// --- the driver ----------------------------------------------------------------------------------

static size_t read_all(struct world *w)
{
    size_t count = 0;
    while ((i8042_read_status(&w->controller) & 1) != 0 && count < sizeof(w->bytes))
        w->bytes[count++] = i8042_read_data(&w->controller);
    return count;
}

static void expect_bytes(struct world *w, const char *bytes, size_t count)
{
    assert_int_equal(read_all(w), count);
    assert_memory_equal(w->bytes, bytes, count);
}

#define EXPECT(w, bytes) expect_bytes(w, bytes, sizeof(bytes) - 1)

static void command(struct world *w, uint8_t code, uint8_t argument)
{
    i8042_write_command(&w->controller, code);
    i8042_write_data(&w->controller, argument);
}

static void tell_mouse(struct world *w, const char *bytes)
{
    for (; *bytes != '\0'; bytes++) {
        command(w, 0xd4, (uint8_t)*bytes);
        EXPECT(w, "\xfa");
    }
}

static uint32_t call(struct world *w, uint32_t number, uint32_t argument)
{
    memcpy(w->registers, (uint32_t[]){MAGIC, argument, number, 0x5658}, sizeof(w->registers));
    vmmouse_call(&w->pointer, w->registers);
    return w->registers[0];
}

static void enable_absolute_pointer(struct world *w)
{
    tell_mouse(w, "\xf4");
    call(w, SEND_COMMAND, 0x45414552);
    assert_int_equal(call(w, GET_DATA, 1), 0x3442554a);
    call(w, SEND_COMMAND, 0x53424152);
}

static void tap(struct world *w, uint8_t key)
{
    vnc_input_key(&w->viewer, key, true);
    vnc_input_key(&w->viewer, key, false);
}

static void point(struct world *w, unsigned buttons, int x, int y)
{
    vnc_input_pointer(&w->viewer, buttons, x, y, (struct screen_size){2560, 1600});
}

// --- cases ---------------------------------------------------------------------------------------

static void passes_a_drivers_probe(void **state)
{
    struct world *w = *state;
    i8042_write_command(&w->controller, 0xaa);
    EXPECT(w, "\x55");
    command(w, 0x60, 0x47);
    command(w, 0xd3, 0x5a);
    assert_int_equal(i8042_read_status(&w->controller) & 0x21, 0x21);
    assert_int_equal(w->interrupts[12], 1);
    EXPECT(w, "\x5a");
    i8042_write_data(&w->controller, 0xff);
    EXPECT(w, "\xfa\xaa");
    i8042_write_data(&w->controller, 0xf2);
    EXPECT(w, "\xfa\xab\x41");
    i8042_write_command(&w->controller, 0xff); // pulses no line
    command(w, 0xd1, 0xdf);
    assert_int_equal(w->resets, 0);
    i8042_write_command(&w->controller, 0xfe);
    assert_int_equal(w->resets, 1);
}

static void sends_each_set(void **state)
{
    struct world *w = *state;
    tap(w, 0x41); // F7
    tap(w, 0xd3);
    tap(w, 0xc6);
    EXPECT(w, "\x41\xc1\xe0\x53\xe0\xd3\xe1\x1d\x45\xe1\x9d\xc5");
    assert_int_equal(w->interrupts[1], 12);
    command(w, 0x60, 0x01);
    tap(w, 0x41);
    tap(w, 0xd3);
    tap(w, 0xc6);
    EXPECT(w, "\x83\xf0\x83\xe0\x71\xe0\xf0\x71\xe1\x14\x77\xe1\xf0\x14\xf0\x77");
    i8042_write_data(&w->controller, 0xf0);
    i8042_write_data(&w->controller, 1);
    tap(w, 0x41);
    EXPECT(w, "\xfa\xfa\x41\xc1");
}

static void translates_every_key_back(void **state)
{
    struct world *w = *state;
    for (uint8_t key = 1; key < 0x80; key++) {
        if (key == 0x60 || key == 0x61) // their releases are the prefixes
            continue;
        tap(w, key);
        expect_bytes(w, (const char[]){(char)key, (char)(key | 0x80)}, 2);
    }
}

static void no_key_sticks_in_a_full_queue(void **state)
{
    struct world *w = *state;
    vnc_input_key(&w->viewer, 0x1d, true);
    for (unsigned i = 0; i < 1000; i++)
        tap(w, 0xc8);
    vnc_input_key(&w->viewer, 0x1d, false);
    size_t count = read_all(w);
    assert_in_range(count, 128, 256);
    assert_memory_equal(w->bytes + count - 3, "\xe0\xc8\x9d", 3);
}

static void types_symbols_of_other_layouts(void **state)
{
    struct world *w = *state;
    vnc_input_keysym(&w->viewer, 0xffe2, true, 0); // a German '/' needs Shift
    vnc_input_keysym(&w->viewer, '/', true, 0);
    vnc_input_keysym(&w->viewer, 0xffe2, false, 0);
    EXPECT(w, "\x36\xb6\x35\x36\xb6");
    vnc_input_keysym(&w->viewer, 'a', true, PS2_LED_CAPS_LOCK);
    vnc_input_keysym(&w->viewer, 0xe4, true, 0);
    EXPECT(w, "\x2a\x1e\xaa");
}

static void parses_chords(void **state)
{
    static const char *const invalid[] = {"", "ctrl-", "ctrl-nothing", "a-b-c-d-e-f-g-h-i", "\xc3"};
    struct screen_chord chord;
    (void)state;
    assert_true(screen_chord_parse("Ctrl+alt--", &chord));
    assert_int_equal(chord.count, 3);
    assert_memory_equal(chord.keys, "\x1d\x38\x0c", 3);
    assert_true(screen_chord_parse("a-b-c-d-e-f-g-h", &chord));
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++)
        assert_false(screen_chord_parse(invalid[i], &chord));
    for (uint32_t character = ' '; character <= '~'; character++)
        assert_true(screen_chord_of_character(character, 0, &chord));
}

static void mouse_splits_long_moves_and_has_a_wheel(void **state)
{
    struct world *w = *state;
    tell_mouse(w, "\xf4");
    point(w, 0, 0, 0);
    point(w, 1, 300, 256);
    EXPECT(w, "\x29\xff\x01\x29\x2d\xff");
    tell_mouse(w, "\xf3\xc8\xf3\x64\xf3\x50");
    command(w, 0xd4, 0xf2);
    EXPECT(w, "\xfa\x03");
    point(w, 1 | 8, 300, 256);
    EXPECT(w, "\x09\x00\x00\xff");
}

static void pointer_reaches_every_corner(void **state)
{
    struct world *w = *state;
    enable_absolute_pointer(w);
    point(w, 4, -1, 65535);
    assert_int_equal(read_all(w), 3);
    assert_int_equal(call(w, GET_STATUS, 0), 4);
    assert_int_equal(call(w, GET_DATA, 4), 0x10);
    assert_int_equal(w->registers[1] * 2560 >> 16, 0);
    assert_int_equal(w->registers[2] * 1600 >> 16, 1599);
    call(w, GET_DATA, 4);
    assert_int_equal(call(w, GET_STATUS, 0), 0xffff0000);
}

static void full_pointer_keeps_the_last_event(void **state)
{
    struct world *w = *state;
    uint32_t x = 0;
    enable_absolute_pointer(w);
    for (int i = 0; i < 2560; i++)
        point(w, 0, i, 0);
    for (uint32_t left = call(w, GET_STATUS, 0); left >= 4 && left <= 64; left -= 4) {
        call(w, GET_DATA, 4);
        x = w->registers[1];
    }
    assert_int_equal(x * 2560 >> 16, 2559);
}

static void continues_after_a_migration(void **state)
{
    struct world *w = *state, *other;
    uint8_t bytes[4096];
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    enable_absolute_pointer(w);
    vnc_input_key(&w->viewer, 0x9d, true);
    point(w, 1, 0, 0);
    i8042_state(&w->controller, &saved);
    vmmouse_state(&w->pointer, &saved);
    set_up((void **)&other);
    struct device_state loaded = {bytes, saved.length, 0, true, false};
    i8042_state(&other->controller, &loaded);
    vmmouse_state(&other->pointer, &loaded);
    ps2_keyboard_release_all(&other->controller.keyboard);
    EXPECT(other, "\xe0\x1d\xe0\x9d\x08\x01\x00");
    assert_int_equal(call(other, GET_DATA, 4), 0x20);
    free(other);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(passes_a_drivers_probe),
        CASE(sends_each_set),
        CASE(translates_every_key_back),
        CASE(no_key_sticks_in_a_full_queue),
        CASE(types_symbols_of_other_layouts),
        CASE(parses_chords),
        CASE(mouse_splits_long_moves_and_has_a_wheel),
        CASE(pointer_reaches_every_corner),
        CASE(full_pointer_keeps_the_last_event),
        CASE(continues_after_a_migration),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
