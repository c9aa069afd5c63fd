// SPDX-License-Identifier: Apache-2.0
#include "tests/web/mock_kvm/guest.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "hypervisor/engine/native/devices/acpi_ports.h"
#include "hypervisor/engine/native/devices/display/vga.h"

enum {
    SERIAL_DATA = 0x3f8,
    SERIAL_STATUS = 0x3fd,
    KEYBOARD_DATA = 0x60,
    KEYBOARD_STATUS = 0x64,
    POWER_BUTTON = ACPI_PORT_PC + 1,
    WIDTH = 640,
    HEIGHT = 400,
    PAINTED_LINES = 24,
    BLUE = 0x2563d9,
};

static bool access_port(struct kvm_run *run, uint8_t direction, uint16_t port, uint8_t size,
                        uint16_t value)
{
    run->exit_reason = KVM_EXIT_IO;
    run->io = (typeof(run->io)){direction, size, port, 1, GUEST_PORT_DATA_OFFSET};
    memcpy((uint8_t *)run + GUEST_PORT_DATA_OFFSET, &value, sizeof(value));
    return true;
}

static bool ask(struct guest *guest, struct kvm_run *run, uint16_t port)
{
    guest->asked_port = port;
    return access_port(run, KVM_EXIT_IO_IN, port, 1, 0);
}

// False when there is nothing left to do.
static bool boot(unsigned step, struct kvm_run *run)
{
    static const struct {
        uint16_t port, size, value;
    } writes[] = {
        {VGA_VBE_PORT, 2, VGA_VBE_WIDTH},
        {VGA_VBE_PORT + 1, 2, WIDTH},
        {VGA_VBE_PORT, 2, VGA_VBE_HEIGHT},
        {VGA_VBE_PORT + 1, 2, HEIGHT},
        {VGA_VBE_PORT, 2, VGA_VBE_DEPTH},
        {VGA_VBE_PORT + 1, 2, 32},
        {VGA_VBE_PORT, 2, VGA_VBE_ENABLE},
        {VGA_VBE_PORT + 1, 2, VGA_VBE_ENABLED},
        {0x3c0, 1, 0x20}, // ends the blanking
    };
    const unsigned count = sizeof(writes) / sizeof(writes[0]);
    const uint32_t pixel = BLUE;
    if (step < count)
        return access_port(run, KVM_EXIT_IO_OUT, writes[step].port, (uint8_t)writes[step].size,
                           writes[step].value);
    run->exit_reason = KVM_EXIT_MMIO;
    run->mmio = (typeof(run->mmio)){VGA_WINDOW_ADDRESS + (step - count) * sizeof(pixel),
                                    .len = sizeof(pixel), .is_write = true};
    memcpy(run->mmio.data, &pixel, sizeof(pixel));
    return step - count < WIDTH * PAINTED_LINES;
}

static bool speak_or_poll(struct guest *guest, struct kvm_run *run)
{
    char next = guest->output[guest->output_sent];
    if (next == '\0')
        return ask(guest, run, SERIAL_STATUS);
    guest->output_sent++;
    return access_port(run, KVM_EXIT_IO_OUT, SERIAL_DATA, 1, (uint8_t)next);
}

static bool say(struct guest *guest, struct kvm_run *run, const char *format, int value)
{
    (void)snprintf(guest->output, sizeof(guest->output), format, value);
    guest->output_sent = 0;
    return speak_or_poll(guest, run);
}

bool guest_step(struct guest *guest, struct kvm_run *run)
{
    enum { READY = 1, SLEEP_ENABLE = 1 << 5 };
    const uint8_t answer = ((const uint8_t *)run)[GUEST_PORT_DATA_OFFSET];
    const bool is_ready = answer != UINT8_MAX && (answer & READY) != 0; // ones: no such device
    const unsigned asked_port = guest->asked_port;
    guest->asked_port = 0;
    if (!guest->has_booted) {
        guest->has_booted = !boot(guest->boot_step++, run);
        return !guest->has_booted || say(guest, run, "guest ready%c\n", '\r');
    }
    switch (asked_port) {
    case SERIAL_STATUS:
        return ask(guest, run, is_ready ? SERIAL_DATA : KEYBOARD_STATUS);
    case SERIAL_DATA:
        return say(guest, run, answer == '\r' ? "%c\n" : "%c", answer);
    case KEYBOARD_STATUS:
        return ask(guest, run, is_ready ? KEYBOARD_DATA : POWER_BUTTON);
    case KEYBOARD_DATA:
        return say(guest, run, "key %02x\r\n", answer);
    case POWER_BUTTON:
        return is_ready && access_port(run, KVM_EXIT_IO_OUT, ACPI_PORT_SLEEP, 1,
                                       SLEEP_ENABLE | ACPI_SLEEP_OFF << 2);
    default:
        return speak_or_poll(guest, run);
    }
}
