// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/ahci/ahci_port.h"

#include "hypervisor/engine/native/devices/device_state.h"

enum {
    CMD_POWERED = 3 << 1, // always: there is no staggered spin-up and no cold presence detection
    CMD_SLOT_SHIFT = 8,
    CMD_RECEIVES = 1 << 14,
    CMD_RUNS = 1 << 15,
    CMD_WRITABLE = AHCI_CMD_START | AHCI_CMD_RECEIVE | 3 << 24, // and the two for an ATAPI LED

    DETECTION = 0xf, // in PxSCTL and PxSSTS
    DETECTION_RESET = 1,
    DETECTION_OFFLINE = 4,
    LINK_UP = 0x123, // active, 3 Gbit/s, a drive communicates
    STATUS_NO_DRIVE = 0x7f,
};

#define IE_WRITABLE UINT32_C(0x7dc0007f)

static bool is_link_up(const struct ahci_port *port)
{
    uint32_t detection = port->link_control & DETECTION;
    return detection != DETECTION_RESET && detection != DETECTION_OFFLINE;
}

static void forget_commands(struct ahci_port *port)
{
    if (port->active != 0)
        port->status &= (uint8_t)~ATA_STATUS_BUSY;
    port->issued = port->queued = port->waiting = port->active = 0;
    port->slot = 0;
    port->is_halted = false;
}

void ahci_port_reset(struct ahci_port *port)
{
    forget_commands(port);
    port->interrupts = port->enabled_interrupts = port->control = port->link_control = 0;
    ata_reset(&port->drive);
    ahci_port_send_signature(port);
}

static uint32_t read_control(const struct ahci_port *port)
{
    return port->control | CMD_POWERED | (uint32_t)port->slot << CMD_SLOT_SHIFT |
           ((port->control & AHCI_CMD_RECEIVE) != 0 ? CMD_RECEIVES : 0) |
           ((port->control & AHCI_CMD_START) != 0 ? CMD_RUNS : 0);
}

static uint32_t read_link(const struct ahci_port *port)
{
    return is_link_up(port) ? LINK_UP : port->link_control & DETECTION_OFFLINE;
}

uint32_t ahci_port_read(const struct ahci_port *port, uint32_t offset)
{
    const uint32_t values[AHCI_PORT_BYTES / 4] = {
        [AHCI_CLB / 4] = port->list_low,
        [AHCI_CLBU / 4] = port->list_high,
        [AHCI_FB / 4] = port->fis_low,
        [AHCI_FBU / 4] = port->fis_high,
        [AHCI_IS / 4] = port->interrupts,
        [AHCI_IE / 4] = port->enabled_interrupts,
        [AHCI_CMD / 4] = read_control(port),
        [AHCI_TFD / 4] = (uint32_t)port->error << 8 | port->status,
        [AHCI_SIG / 4] = is_link_up(port) ? ata_signature(&port->drive) : UINT32_MAX,
        [AHCI_SSTS / 4] = read_link(port),
        [AHCI_SCTL / 4] = port->link_control,
        [AHCI_SACT / 4] = port->queued,
        [AHCI_CI / 4] = port->issued,
    };
    return values[offset / 4];
}

static void write_control(struct ahci_port *port, uint32_t value)
{
    if ((port->control & ~value & AHCI_CMD_START) != 0)
        forget_commands(port);
    port->control = value & CMD_WRITABLE;
    if ((value & AHCI_CMD_OVERRIDE) != 0)
        port->status &= (uint8_t) ~(ATA_STATUS_BUSY | ATA_STATUS_DATA);
    if (port->owes_signature && is_link_up(port) && (value & AHCI_CMD_RECEIVE) != 0)
        ahci_port_send_signature(port);
}

// COMRESET lasts while the guest asks for it (AHCI 1.3, 10.4.2).
static void write_link_control(struct ahci_port *port, uint32_t value)
{
    bool was_up = is_link_up(port);
    port->link_control = value & 0xfff;
    if (!is_link_up(port)) {
        forget_commands(port);
        ata_reset(&port->drive);
        port->status = STATUS_NO_DRIVE;
    } else if (!was_up) {
        ahci_port_send_signature(port);
    }
}

static void issue(struct ahci_port *port, uint32_t slots)
{
    slots &= ~(port->issued | port->waiting | port->active);
    port->issued |= slots;
    port->waiting |= slots;
    ahci_port_run(port);
}

void ahci_port_write(struct ahci_port *port, uint32_t offset, uint32_t value, uint32_t mask)
{
    uint32_t ones = value & mask, merged = (ahci_port_read(port, offset) & ~mask) | ones;
    bool runs = (port->control & AHCI_CMD_START) != 0 && is_link_up(port);
    switch (offset) {
    case AHCI_CLB:
        port->list_low = merged & ~UINT32_C(0x3ff);
        break;
    case AHCI_CLBU:
        port->list_high = merged;
        break;
    case AHCI_FB:
        port->fis_low = merged & ~UINT32_C(0xff);
        break;
    case AHCI_FBU:
        port->fis_high = merged;
        break;
    case AHCI_IS:
        port->interrupts &= ~ones;
        break;
    case AHCI_IE:
        port->enabled_interrupts = merged & IE_WRITABLE;
        break;
    case AHCI_CMD:
        write_control(port, merged);
        break;
    case AHCI_SCTL:
        write_link_control(port, merged);
        break;
    case AHCI_SACT:
        port->queued |= runs ? ones : 0;
        break;
    case AHCI_CI:
        issue(port, runs ? ones : 0);
        break;
    default:
        break;
    }
}

void ahci_port_state(struct ahci_port *port, struct device_state *state)
{
    uint32_t unfinished = port->waiting | port->active;
    device_state_u32(state, &port->list_low);
    device_state_u32(state, &port->list_high);
    device_state_u32(state, &port->fis_low);
    device_state_u32(state, &port->fis_high);
    device_state_u32(state, &port->interrupts);
    device_state_u32(state, &port->enabled_interrupts);
    device_state_u32(state, &port->control);
    device_state_u32(state, &port->link_control);
    device_state_u32(state, &port->issued);
    device_state_u32(state, &port->queued);
    device_state_u32(state, &unfinished);
    device_state_u8(state, &port->status);
    device_state_u8(state, &port->error);
    device_state_u8(state, &port->slot);
    device_state_flag(state, &port->is_halted);
    device_state_flag(state, &port->owes_signature);
    ata_state(&port->drive, state);
    if (state->loads) {
        port->control &= CMD_WRITABLE;
        port->slot %= AHCI_SLOTS;
        port->waiting = unfinished;
        port->active = 0;
    }
}
