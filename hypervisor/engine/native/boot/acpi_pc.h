// SPDX-License-Identifier: Apache-2.0
// The parts of the DSDT for the chipset of a PC, from hardware level 2 on, and the routes of the
// PCI interrupts.
//
//   INTx line ─┬─► IOAPIC input 20 to 23         for a guest that has called _PIC(1)
//              └─► link LNKA to LNKD ─► PIC      through the routing registers of the ISA bridge
#pragma once

#include "hypervisor/engine/native/boot/acpi.h"

struct aml;

// In the root scope: _PIC and the processors.
void acpi_pc_describe_root(struct aml *aml, const struct acpi_machine *machine);
// In \_SB, before the PCI bus.
void acpi_pc_describe_links(struct aml *aml);
// In the PCI bus. Begins the ISA bridge, and describes the chipset's own devices in it. The caller
// adds the other ISA devices and calls aml_end.
size_t acpi_pc_begin_isa(struct aml *aml);
// In the PCI bus, also of a VM that is no PC: its _PRT.
void acpi_pc_describe_routes(struct aml *aml, const struct acpi_machine *machine);
