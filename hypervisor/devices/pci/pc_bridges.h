// SPDX-License-Identifier: Apache-2.0
// What firmware knows a PC by: Intel's i440FX with its PIIX (order numbers 290549, 290562). OVMF
// runs on no other host bridge than this one and Q35, and reads from the PIIX where the power
// management registers are; SeaBIOS is content with less.
//
//   00.0 host bridge, all memory below 1 MiB is memory    01.0 ISA bridge    01.3 power management
#pragma once

#include "hypervisor/devices/pci/pci.h"

struct pc_bridges {
    struct pci_device isa, power;
};

// Before other devices are added.
void pc_bridges_init(struct pc_bridges *bridges, struct pci *pci);
