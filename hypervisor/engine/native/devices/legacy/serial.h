// SPDX-License-Identifier: Apache-2.0
// A serial port: a 16550A with its FIFOs (National Semiconductor, PC16550D data sheet). What is
// sent has left at once.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/device_state.h"

enum { SERIAL_PORTS = 8, SERIAL_FIFO_BYTES = 16 };

// What the port is connected to. None of them may call back.
struct serial_wires {
    void (*send)(void *context, uint8_t byte);
    void (*interrupt)(void *context, bool is_high);
    void (*has_room)(void *context); // again, for serial_receive
    void *context;
};

struct serial {
    const struct serial_wires *wires;

    uint8_t interrupt_enable, line_control, modem_control, fifo_control, scratch;
    uint16_t divisor;
    uint8_t received[SERIAL_FIFO_BYTES];
    uint8_t received_count;
    uint8_t has_sent; // the transmitter has become empty, and the guest has not been told
};

void serial_init(struct serial *serial, const struct serial_wires *wires); // which outlive it
uint8_t serial_read(void *serial, uint16_t port);
void serial_write(void *serial, uint16_t port, uint8_t value);
// How many more bytes serial_receive takes now.
size_t serial_room(const struct serial *serial);
void serial_receive(struct serial *serial, const uint8_t *bytes, size_t count);
void serial_state(struct serial *serial, struct device_state *state);
