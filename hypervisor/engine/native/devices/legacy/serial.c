// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/legacy/serial.h"

#include <linux/serial_reg.h>
#include <string.h>

#include "base/check.h"

void serial_init(struct serial *serial, const struct serial_wires *wires)
{
    *serial = (struct serial){.wires = wires};
}

// --- interrupts ----------------------------------------------------------------------------------

// What the guest is told first; UART_IIR_NO_INT: nothing.
static uint8_t pending(const struct serial *serial)
{
    if ((serial->interrupt_enable & UART_IER_RDI) != 0 && serial->received_count > 0)
        return UART_IIR_RDI;
    if ((serial->interrupt_enable & UART_IER_THRI) != 0 && serial->has_sent)
        return UART_IIR_THRI;
    return UART_IIR_NO_INT;
}

static void update(const struct serial *serial)
{
    serial->wires->interrupt(serial->wires->context, pending(serial) != UART_IIR_NO_INT);
}

// --- registers -----------------------------------------------------------------------------------

static uint8_t take_received(struct serial *serial)
{
    uint8_t byte = serial->received[0];
    if (serial->received_count == 0)
        return 0;
    bool was_full = serial_room(serial) == 0;
    serial->received_count--;
    memmove(serial->received, serial->received + 1, serial->received_count);
    update(serial);
    if (was_full)
        serial->wires->has_room(serial->wires->context);
    return byte;
}

// Being told that it may send again is what reading this register answers.
static uint8_t identify(struct serial *serial)
{
    uint8_t reason = pending(serial);
    uint8_t has_fifo = (serial->fifo_control & UART_FCR_ENABLE_FIFO) != 0 ? 0xc0 : 0;
    if (reason == UART_IIR_THRI) {
        serial->has_sent = false;
        update(serial);
    }
    return reason | has_fifo;
}

// In a loop the lines that the guest sets are those that it sees.
static uint8_t modem_status(const struct serial *serial)
{
    uint8_t set = serial->modem_control;
    if ((set & UART_MCR_LOOP) == 0)
        return UART_MSR_DCD | UART_MSR_DSR | UART_MSR_CTS;
    return (uint8_t)(((set & UART_MCR_OUT2) != 0 ? UART_MSR_DCD : 0) |
                     ((set & UART_MCR_OUT1) != 0 ? UART_MSR_RI : 0) |
                     ((set & UART_MCR_DTR) != 0 ? UART_MSR_DSR : 0) |
                     ((set & UART_MCR_RTS) != 0 ? UART_MSR_CTS : 0));
}

static uint8_t line_status(const struct serial *serial)
{
    return UART_LSR_THRE | UART_LSR_TEMT | (serial->received_count > 0 ? UART_LSR_DR : 0);
}

static bool has_divisor(const struct serial *serial)
{
    return (serial->line_control & UART_LCR_DLAB) != 0;
}

uint8_t serial_read(void *device, uint16_t port)
{
    struct serial *serial = device;
    switch (port) {
    case UART_RX:
        return has_divisor(serial) ? (uint8_t)serial->divisor : take_received(serial);
    case UART_IER:
        return has_divisor(serial) ? (uint8_t)(serial->divisor >> 8) : serial->interrupt_enable;
    case UART_IIR:
        return identify(serial);
    case UART_LCR:
        return serial->line_control;
    case UART_MCR:
        return serial->modem_control;
    case UART_LSR:
        return line_status(serial);
    case UART_MSR:
        return modem_status(serial);
    default:
        return serial->scratch;
    }
}

static void transmit(struct serial *serial, uint8_t byte)
{
    if ((serial->modem_control & UART_MCR_LOOP) == 0)
        serial->wires->send(serial->wires->context, byte);
    else if (serial_room(serial) > 0)
        serial->received[serial->received_count++] = byte;
    serial->has_sent = true;
}

static void enable_interrupts(struct serial *serial, uint8_t value)
{
    bool is_new = (value & ~serial->interrupt_enable & UART_IER_THRI) != 0;
    serial->interrupt_enable = value & 0x0f;
    if (is_new) // the transmitter is empty: the guest is told so
        serial->has_sent = true;
}

static void set_fifo(struct serial *serial, uint8_t value)
{
    bool was_full = serial_room(serial) == 0;
    serial->fifo_control = value;
    if ((value & UART_FCR_CLEAR_RCVR) == 0)
        return;
    serial->received_count = 0;
    if (was_full)
        serial->wires->has_room(serial->wires->context);
}

void serial_write(void *device, uint16_t port, uint8_t value)
{
    struct serial *serial = device;
    if (has_divisor(serial) && port == UART_DLL)
        serial->divisor = (uint16_t)((serial->divisor & 0xff00) | value);
    else if (has_divisor(serial) && port == UART_DLM)
        serial->divisor = (uint16_t)((serial->divisor & 0xff) | value << 8);
    else if (port == UART_TX)
        transmit(serial, value);
    else if (port == UART_IER)
        enable_interrupts(serial, value);
    else if (port == UART_FCR)
        set_fifo(serial, value);
    else if (port == UART_LCR)
        serial->line_control = value;
    else if (port == UART_MCR)
        serial->modem_control = value & 0x1f;
    else if (port == UART_SCR)
        serial->scratch = value;
    update(serial);
}

// --- the other end -------------------------------------------------------------------------------

size_t serial_room(const struct serial *serial)
{
    return SERIAL_FIFO_BYTES - serial->received_count;
}

void serial_receive(struct serial *serial, const uint8_t *bytes, size_t count)
{
    CHECK(count <= serial_room(serial));
    memcpy(serial->received + serial->received_count, bytes, count);
    serial->received_count = (uint8_t)(serial->received_count + count);
    update(serial);
}

void serial_state(struct serial *serial, struct device_state *state)
{
    device_state_u8(state, &serial->interrupt_enable);
    device_state_u8(state, &serial->line_control);
    device_state_u8(state, &serial->modem_control);
    device_state_u8(state, &serial->fifo_control);
    device_state_u8(state, &serial->scratch);
    device_state_u16(state, &serial->divisor);
    device_state_bytes(state, serial->received, sizeof(serial->received));
    device_state_u8(state, &serial->received_count);
    device_state_u8(state, &serial->has_sent);
    if (serial->received_count > SERIAL_FIFO_BYTES) {
        serial->received_count = 0;
        state->is_cut = true;
    }
}
