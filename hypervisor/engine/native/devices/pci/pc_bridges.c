// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/pci/pc_bridges.h"

#include <linux/pci_regs.h>
#include <string.h>

#include "hypervisor/engine/native/devices/acpi_ports.h"

enum {
    INTEL = 0x8086,
    QEMU = 0x1af4, // as whose machine firmware takes this one
    QEMU_MACHINE = 0x1100,

    SHADOW_AT = 0x59, // of the host bridge: what answers from 0xc0000 on
    SHADOW_COUNT = 7,
    SHADOW_IS_MEMORY = 0x33,

    POWER_BASE_AT = 0x40, // of the power management
    POWER_IS_ON_AT = 0x80,
    TRAPS_AT = 0x58,
    TRAPS_ARE_SET_UP = 2, // of its highest byte: there is no management mode to set up
    IS_PORTS = 1,

    ROUTE_IRQ = 0x0f,
    ROUTABLE_IRQS = 0xdef8, // the PIIX reserves 0, 1, 2, 8 and 13
};

void pc_bridges_init(struct pc_bridges *bridges, struct pci *pci)
{
    static const struct pci_identity host = {INTEL, 0x1237, QEMU, QEMU_MACHINE, 0x060000, 2},
                                     isa = {INTEL, 0x7000, QEMU, QEMU_MACHINE, 0x060100, 0},
                                     power = {INTEL, 0x7113, QEMU, QEMU_MACHINE, 0x068000, 3};
    const uint8_t base[] = {(ACPI_PORT_PC & 0xff) | IS_PORTS, ACPI_PORT_PC >> 8};
    *bridges = (struct pc_bridges){.isa = {.memory_bytes = 0}};
    pci_identify(&pci->bridge, &host);
    memset(pci->bridge.config + SHADOW_AT, SHADOW_IS_MEMORY, SHADOW_COUNT);
    pci_add(pci, &bridges->isa, &isa);
    pci_add_function(pci, &bridges->power, &power, 3);
    // Else OVMF thinks that there is no serial port behind it.
    bridges->isa.writable[PCI_COMMAND] |= PCI_COMMAND_IO;
    memcpy(bridges->power.config + POWER_BASE_AT, base, sizeof(base));
    bridges->power.config[POWER_IS_ON_AT] = 1;
    bridges->power.config[TRAPS_AT + 3] = TRAPS_ARE_SET_UP;
}

void pc_bridges_add_routes(struct pc_bridges *bridges, void (*changed)(void *context),
                           void *context)
{
    struct pci_device *isa = &bridges->isa;
    memset(isa->config + PC_BRIDGES_ROUTES_AT, PC_BRIDGES_ROUTE_OFF, PCI_LINES);
    memset(isa->writable + PC_BRIDGES_ROUTES_AT, PC_BRIDGES_ROUTE_OFF | ROUTE_IRQ, PCI_LINES);
    isa->configured = changed;
    isa->context = context;
}

uint16_t pc_bridges_route(const struct pc_bridges *bridges, unsigned lines)
{
    unsigned irqs = 0;
    for (unsigned line = 0; line < PCI_LINES; line++) {
        uint8_t route = bridges->isa.config[PC_BRIDGES_ROUTES_AT + line];
        if ((lines >> line & 1) != 0 && (route & PC_BRIDGES_ROUTE_OFF) == 0)
            irqs |= 1U << (route & ROUTE_IRQ);
    }
    return irqs & ROUTABLE_IRQS;
}
