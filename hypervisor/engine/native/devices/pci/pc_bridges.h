// SPDX-License-Identifier: Apache-2.0
// What firmware knows a PC by: Intel's i440FX with its PIIX (order numbers 290549, 290562). OVMF
// runs on no other host bridge than this one and Q35, and reads from the PIIX where the power
// management registers are; SeaBIOS is content with less.
//
//   00.0 host bridge, all memory below 1 MiB is memory    01.0 ISA bridge    01.3 power management
#pragma once

#include "hypervisor/engine/native/devices/pci/pci.h"

enum {
    PC_BRIDGES_SLOT = 1,
    PC_BRIDGES_ROUTES_AT = 0x60, // of the ISA bridge: the IRQ of each INTx line, a byte each
    PC_BRIDGES_ROUTE_OFF = 0x80,
};

struct pc_bridges {
    struct pci_device isa, power;
};

// Before other devices are added.
void pc_bridges_init(struct pc_bridges *bridges, struct pci *pci);
// From hardware level 2 on the guest routes the INTx lines. `changed` follows each write to the ISA
// bridge's configuration.
void pc_bridges_add_routes(struct pc_bridges *bridges, void (*changed)(void *context),
                           void *context);
// The IRQs, a bit each, to which these INTx lines lead now.
uint16_t pc_bridges_route(const struct pc_bridges *bridges, unsigned lines);
