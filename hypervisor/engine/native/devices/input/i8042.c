// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/input/i8042.h"

#include "hypervisor/engine/native/devices/device_state.h"

enum command {
    READ_RAM = 0x20, // plus the address, as the next
    WRITE_RAM = 0x60,
    IS_PASSWORD_SET = 0xa4,
    DISABLE_MOUSE = 0xa7,
    ENABLE_MOUSE,
    TEST_MOUSE,
    TEST_CONTROLLER,
    TEST_KEYBOARD,
    DISABLE_KEYBOARD = 0xad,
    ENABLE_KEYBOARD,
    READ_INPUT_PORT = 0xc0,
    READ_OUTPUT_PORT = 0xd0,
    WRITE_OUTPUT_PORT,
    LOOP_AS_KEYBOARD,
    LOOP_AS_MOUSE,
    WRITE_TO_MOUSE,
    DISABLE_A20 = 0xdd,
    ENABLE_A20 = 0xdf,
    READ_TEST_INPUTS,
    PULSE = 0xf0, // plus the lines of the output port that stay high
};

enum {
    CONFIG_KEYBOARD_INTERRUPTS = 0x01,
    CONFIG_MOUSE_INTERRUPTS = 0x02,
    CONFIG_SYSTEM = 0x04, // the status has it too
    CONFIG_KEYBOARD_OFF = 0x10,
    CONFIG_MOUSE_OFF = 0x20,
    CONFIG_TRANSLATES = 0x40,

    STATUS_OUTPUT_FULL = 0x01,
    STATUS_WAS_COMMAND = 0x08,
    STATUS_UNLOCKED = 0x10,
    STATUS_OF_MOUSE = 0x20,

    OUTPUT_NO_RESET = 0x01,
    OUTPUT_A20 = 0x02,
    OUTPUT_AT_START = 0xcf,
};

// --- output --------------------------------------------------------------------------------------

static bool is_configured(const struct i8042 *controller, uint8_t bit)
{
    return (controller->ram[0] & bit) != 0;
}

static bool receive_from_keyboard(struct i8042 *controller, uint8_t *byte)
{
    while (ps2_keyboard_read(&controller->keyboard, byte)) {
        if (!is_configured(controller, CONFIG_TRANSLATES))
            return true;
        bool was_releasing = controller->is_releasing;
        controller->is_releasing = *byte == PS2_BREAK;
        if (!controller->is_releasing) {
            *byte = ps2_keyboard_translate(*byte) | (was_releasing ? 0x80 : 0);
            return true;
        }
    }
    return false;
}

static void receive(struct i8042 *controller)
{
    uint8_t byte;
    if (!is_configured(controller, CONFIG_KEYBOARD_OFF) && receive_from_keyboard(controller, &byte))
        controller->received = (struct i8042_output){byte, true, false};
    else if (!is_configured(controller, CONFIG_MOUSE_OFF) &&
             ps2_mouse_read(&controller->mouse, &byte))
        controller->received = (struct i8042_output){byte, true, true};
}

static struct i8042_output next_output(const struct i8042 *controller)
{
    return controller->reply.is_full ? controller->reply : controller->received;
}

void i8042_update(struct i8042 *controller)
{
    if (!next_output(controller).is_full)
        receive(controller);
    struct i8042_output next = next_output(controller);
    bool signals =
        next.is_full && is_configured(controller, next.is_of_mouse ? CONFIG_MOUSE_INTERRUPTS
                                                                   : CONFIG_KEYBOARD_INTERRUPTS);
    if (signals && !controller->has_signaled)
        controller->wires.interrupt(controller->wires.context, next.is_of_mouse
                                                                   ? I8042_MOUSE_INTERRUPT
                                                                   : I8042_KEYBOARD_INTERRUPT);
    controller->has_signaled = signals;
}

uint8_t i8042_read_status(const struct i8042 *controller)
{
    struct i8042_output next = next_output(controller);
    return STATUS_UNLOCKED | (controller->ram[0] & CONFIG_SYSTEM) |
           (controller->was_command ? STATUS_WAS_COMMAND : 0) |
           (next.is_full ? STATUS_OUTPUT_FULL : 0) |
           (next.is_full && next.is_of_mouse ? STATUS_OF_MOUSE : 0);
}

uint8_t i8042_read_data(struct i8042 *controller)
{
    struct i8042_output *next =
        controller->reply.is_full ? &controller->reply : &controller->received;
    if (next->is_full)
        controller->last_read = next->byte;
    next->is_full = controller->has_signaled = false;
    i8042_update(controller);
    return controller->last_read;
}

// --- commands ------------------------------------------------------------------------------------

static void reply(struct i8042 *controller, uint8_t byte, bool is_of_mouse)
{
    controller->reply = (struct i8042_output){byte, true, is_of_mouse};
    controller->has_signaled = false;
}

static void set_bit(uint8_t *byte, uint8_t bit, bool is_set)
{
    *byte = is_set ? *byte | bit : *byte & ~bit;
}

static bool is_ram_command(uint8_t command, enum command first)
{
    return command >= first && command < first + I8042_RAM_BYTES;
}

static void run_command(struct i8042 *controller, uint8_t command)
{
    enum { NO_PASSWORD = 0xf1, CONTROLLER_PASSED = 0x55, KEYBOARD_UNLOCKED = 0x80 };
    switch (command) {
    case IS_PASSWORD_SET:
        reply(controller, NO_PASSWORD, false);
        break;
    case DISABLE_MOUSE:
    case ENABLE_MOUSE:
        set_bit(&controller->ram[0], CONFIG_MOUSE_OFF, command == DISABLE_MOUSE);
        break;
    case DISABLE_KEYBOARD:
    case ENABLE_KEYBOARD:
        set_bit(&controller->ram[0], CONFIG_KEYBOARD_OFF, command == DISABLE_KEYBOARD);
        break;
    case TEST_CONTROLLER:
        controller->ram[0] |= CONFIG_SYSTEM;
        reply(controller, CONTROLLER_PASSED, false);
        break;
    case TEST_MOUSE:
    case TEST_KEYBOARD:
    case READ_TEST_INPUTS:
        reply(controller, 0, false);
        break;
    case READ_INPUT_PORT:
        reply(controller, KEYBOARD_UNLOCKED, false);
        break;
    case READ_OUTPUT_PORT:
        reply(controller, controller->output_port, false);
        break;
    case DISABLE_A20:
    case ENABLE_A20:
        set_bit(&controller->output_port, OUTPUT_A20, command == ENABLE_A20);
        break;
    default:
        if (command >= PULSE && (command & OUTPUT_NO_RESET) == 0)
            controller->wires.reset(controller->wires.context);
    }
}

void i8042_write_command(struct i8042 *controller, uint8_t command)
{
    bool has_argument = is_ram_command(command, WRITE_RAM) ||
                        (command >= WRITE_OUTPUT_PORT && command <= WRITE_TO_MOUSE);
    controller->was_command = true;
    controller->command = has_argument ? command : 0;
    if (is_ram_command(command, READ_RAM))
        reply(controller, controller->ram[command - READ_RAM], false);
    else if (!has_argument)
        run_command(controller, command);
    i8042_update(controller);
}

// To send to a device, the controller releases its clock line, which enables it.
static void write_to_device(struct i8042 *controller, bool is_mouse, uint8_t value)
{
    set_bit(&controller->ram[0], is_mouse ? CONFIG_MOUSE_OFF : CONFIG_KEYBOARD_OFF, false);
    if (is_mouse)
        ps2_mouse_write(&controller->mouse, value);
    else
        ps2_keyboard_write(&controller->keyboard, value);
}

static void write_output_port(struct i8042 *controller, uint8_t value)
{
    controller->output_port = value;
    if ((value & OUTPUT_NO_RESET) == 0)
        controller->wires.reset(controller->wires.context);
}

void i8042_write_data(struct i8042 *controller, uint8_t value)
{
    uint8_t command = controller->command;
    controller->was_command = false;
    controller->command = 0;
    if (is_ram_command(command, WRITE_RAM))
        controller->ram[command - WRITE_RAM] = value;
    else if (command == WRITE_OUTPUT_PORT)
        write_output_port(controller, value);
    else if (command == LOOP_AS_KEYBOARD || command == LOOP_AS_MOUSE)
        reply(controller, value, command == LOOP_AS_MOUSE);
    else
        write_to_device(controller, command == WRITE_TO_MOUSE, value);
    i8042_update(controller);
}

// --- life ----------------------------------------------------------------------------------------

// As firmware leaves it, for kernels that boot without any.
void i8042_init(struct i8042 *controller, const struct i8042_wires *wires)
{
    *controller = (struct i8042){
        .wires = *wires,
        .ram = {CONFIG_KEYBOARD_INTERRUPTS | CONFIG_SYSTEM | CONFIG_TRANSLATES},
        .output_port = OUTPUT_AT_START,
    };
    ps2_keyboard_init(&controller->keyboard);
    ps2_mouse_init(&controller->mouse);
}

static void output_state(struct i8042_output *output, struct device_state *state)
{
    device_state_u8(state, &output->byte);
    device_state_flag(state, &output->is_full);
    device_state_flag(state, &output->is_of_mouse);
}

void i8042_state(struct i8042 *controller, struct device_state *state)
{
    device_state_bytes(state, controller->ram, sizeof(controller->ram));
    device_state_u8(state, &controller->command);
    device_state_u8(state, &controller->output_port);
    output_state(&controller->reply, state);
    output_state(&controller->received, state);
    device_state_u8(state, &controller->last_read);
    device_state_flag(state, &controller->was_command);
    device_state_flag(state, &controller->is_releasing);
    device_state_flag(state, &controller->has_signaled);
    ps2_keyboard_state(&controller->keyboard, state);
    ps2_mouse_state(&controller->mouse, state);
}
