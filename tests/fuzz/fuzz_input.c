// SPDX-License-Identifier: Apache-2.0
// A hostile guest drives the keyboard controller and the absolute pointer while a user types and
// points, and their state is changed on the way to another host. Afterwards a driver that starts
// anew must get its keys.
#include <string.h>

#include "base/check.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/input/i8042.h"
#include "hypervisor/engine/native/devices/input/vmmouse.h"
#include "tests/fuzz/fuzz.h"

enum { STEPS_MAX = 256, MAGIC = 0x564d5868, FETCH = 39, SEND = 41 };
enum action { COMMAND, DATA, MOUSE_DATA, READ, KEY, RELEASE, POINT, CALL, MIGRATE, ACTIONS };
enum mark { KEYBOARD_SIGNAL, MOUSE_SIGNAL, RESET, FULL_POINTER, LOADED };
static const char *const marks[] = {"the keyboard interrupts", "the mouse interrupts",
                                    "the guest resets",        "the pointer's queue is full",
                                    "a state is loaded",       NULL};

struct step {
    uint8_t action, repeats;
    uint16_t place;
    uint32_t value;
};

struct world {
    struct i8042 controller;
    struct vmmouse pointer;
    uint64_t reached;
};

static void on_interrupt(void *context, unsigned line)
{
    struct world *world = context;
    CHECK(line == I8042_KEYBOARD_INTERRUPT || line == I8042_MOUSE_INTERRUPT);
    world->reached |= 1 << (line == I8042_MOUSE_INTERRUPT ? MOUSE_SIGNAL : KEYBOARD_SIGNAL);
}

static void on_reset(void *context)
{
    ((struct world *)context)->reached |= 1 << RESET;
}

static void pass_state(struct world *world, struct device_state *state)
{
    i8042_state(&world->controller, state);
    vmmouse_state(&world->pointer, state);
}

static void migrate(struct world *world, const struct step *step)
{
    static uint8_t bytes[4096];
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    pass_state(world, &saved);
    CHECK(!saved.is_cut);
    bytes[step->place % saved.length] = (uint8_t)step->value;
    pass_state(world, &(struct device_state){bytes, saved.length, 0, true, false});
    world->reached |= 1 << LOADED;
}

static void point(struct world *world, const struct step *step)
{
    const struct pointer_event event = {.x = step->place,
                                        .y = (uint16_t)step->value,
                                        .right = (int16_t)step->place,
                                        .down = (int16_t)step->value,
                                        .wheel = (int8_t)(step->value >> 16),
                                        .buttons = (uint8_t)(step->value >> 24)};
    vmmouse_move(&world->pointer, &world->controller.mouse, &event);
    world->reached |= (uint64_t)(world->pointer.count > VMMOUSE_WORDS_MAX - 4) << FULL_POINTER;
}

static void take_step(struct world *world, const struct step *step)
{
    enum { WRITE_TO_MOUSE = 0xd4 };
    struct i8042 *controller = &world->controller;
    switch (step->action % ACTIONS) {
    case COMMAND:
        i8042_write_command(controller, (uint8_t)step->value);
        break;
    case MOUSE_DATA:
        i8042_write_command(controller, WRITE_TO_MOUSE);
        i8042_write_data(controller, (uint8_t)step->value);
        break;
    case DATA:
        i8042_write_data(controller, (uint8_t)step->value);
        break;
    case READ:
        i8042_read_data(controller);
        break;
    case KEY:
        ps2_keyboard_key(&controller->keyboard, (uint8_t)step->place, step->value % 2 != 0);
        break;
    case RELEASE:
        ps2_keyboard_release_all(&controller->keyboard);
        break;
    case POINT:
        point(world, step);
        break;
    case CALL:
        vmmouse_call(&world->pointer, (uint32_t[]){MAGIC, step->value, step->place, VMMOUSE_PORT});
        break;
    default:
        migrate(world, step);
    }
    i8042_update(controller);
}

static void drain(struct i8042 *controller)
{
    for (unsigned count = 0; (i8042_read_status(controller) & 1) != 0; count++) {
        CHECK(count < 3 * PS2_QUEUE_BYTES);
        i8042_read_data(controller);
    }
}

static void check_that_it_works_again(struct i8042 *controller)
{
    enum { WRITE_CONFIG = 0x60, MOUSE_OFF_AND_TRANSLATE = 0x60, RESET_KEYBOARD = 0xff, A = 0x1e };
    i8042_write_command(controller, WRITE_CONFIG);
    i8042_write_data(controller, MOUSE_OFF_AND_TRANSLATE);
    i8042_write_data(controller, RESET_KEYBOARD);
    drain(controller);
    ps2_keyboard_key(&controller->keyboard, A, true);
    i8042_update(controller);
    CHECK(i8042_read_data(controller) == A);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    struct world world = {.reached = 0};
    struct fuzz_script script = {bytes, length};
    i8042_init(&world.controller, &(struct i8042_wires){on_interrupt, on_reset, &world});
    for (unsigned i = 0; i < STEPS_MAX && script.left > 0; i++) {
        struct step step;
        fuzz_take(&script, &step, sizeof(step));
        bool repeats = step.action % ACTIONS != RELEASE && step.action % ACTIONS != MIGRATE;
        for (unsigned count = 0; count <= (repeats ? step.repeats : 0); count++)
            take_step(&world, &step);
    }
    uint64_t reached = world.reached;
    check_that_it_works_again(&world.controller);
    return reached;
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    static const struct step scripts[][7] = {
        {{KEY, 200, 0x9d, 1},
         {DATA, 0, 0, 0xf0},
         {DATA, 0, 0, 1},
         {KEY, 0, PS2_KEY_PAUSE, 1},
         {RELEASE, 0, 0, 0},
         {READ, 20, 0, 0},
         {COMMAND, 0, 0, 0xfe}},
        {{COMMAND, 0, 0, 0x60},
         {DATA, 0, 0, 0x47},
         {MOUSE_DATA, 0, 0, 0xf4},
         {POINT, 3, 0x7fff, 0x01818000},
         {READ, 20, 0, 0},
         {MOUSE_DATA, 0, 0, 0xf3},
         {MOUSE_DATA, 0, 0, 200}},
        {{CALL, 0, SEND, 0x45414552},
         {CALL, 0, FETCH, 1},
         {CALL, 0, SEND, 0x53424152},
         {POINT, 20, 1, 2},
         {MIGRATE, 0, 1, 0},
         {CALL, 3, FETCH, 4},
         {CALL, 0, 40, 0}},
    };
    if (number >= sizeof(scripts) / sizeof(scripts[0]))
        return 0;
    memcpy(bytes, scripts[number], sizeof(scripts[0]));
    return sizeof(scripts[0]);
}

const struct fuzz_target fuzz_target = {.name = "input", .run = run, .seed = seed, .marks = marks};
