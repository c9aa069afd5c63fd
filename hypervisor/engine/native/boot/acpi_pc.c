// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/boot/acpi_pc.h"

#include "base/text.h"
#include "hypervisor/engine/native/boot/aml.h"
#include "hypervisor/engine/native/boot/fw_cfg.h"
#include "hypervisor/engine/native/devices/pci/pc_bridges.h"

// The IRQs are those that SeaBIOS and OVMF choose, so the guest finds nothing to change.
static const struct link {
    const char *name, *path;
    const char *route, *route_path; // its register in the ISA bridge
    uint8_t irq;
} links[PCI_LINES] = {
    {"LNKA", "_SB_.LNKA", "APRQ", "_SB_.PCI0.ISA_.APRQ", 10},
    {"LNKB", "_SB_.LNKB", "BPRQ", "_SB_.PCI0.ISA_.BPRQ", 10},
    {"LNKC", "_SB_.LNKC", "CPRQ", "_SB_.PCI0.ISA_.CPRQ", 11},
    {"LNKD", "_SB_.LNKD", "DPRQ", "_SB_.PCI0.ISA_.DPRQ", 11},
};

void acpi_pc_describe_root(struct aml *aml, const struct acpi_machine *machine)
{
    aml_name_number(aml, "PICM", 0);
    size_t method = aml_begin_method(aml, "_PIC", 1);
    aml_write_argument(aml, "PICM");
    aml_end(aml, method);

    size_t scope = aml_begin_scope(aml, "_SB_");
    for (unsigned i = 0; i < machine->vcpu_count; i++) {
        TEXT(name, 8);
        text_add(&name, "C%03X", i);
        aml_name_processor(aml, name.bytes, (uint8_t)i);
    }
    aml_end(aml, scope);
}

// --- PCI interrupts ------------------------------------------------------------------------------

static void describe_link_methods(struct aml *aml, const struct link *link)
{
    enum { DISABLED = 0x09, ENABLED = 0x0b }; // both are present and work, and are not shown
    size_t method = aml_begin_method(aml, "_STA", 0);
    aml_read(aml, link->route_path);
    size_t condition = aml_begin_if(aml, PC_BRIDGES_ROUTE_OFF);
    aml_return_number(aml, DISABLED);
    aml_end(aml, condition);
    aml_return_number(aml, ENABLED);
    aml_end(aml, method);

    method = aml_begin_method(aml, "_DIS", 0);
    aml_write(aml, link->route_path, PC_BRIDGES_ROUTE_OFF);
    aml_end(aml, method);

    method = aml_begin_method(aml, "_SRS", 1); // _PRS offers one choice
    aml_write(aml, link->route_path, link->irq);
    aml_end(aml, method);
}

void acpi_pc_describe_links(struct aml *aml)
{
    for (unsigned i = 0; i < PCI_LINES; i++) {
        size_t device = aml_begin_device(aml, links[i].name);
        aml_name_id(aml, "_HID", "PNP0C0F");
        aml_name_number(aml, "_UID", i);
        size_t resources = aml_begin_possible_resources(aml);
        aml_add_shared_interrupt(aml, links[i].irq);
        aml_end_resources(aml, resources);
        resources = aml_begin_resources(aml);
        aml_add_shared_interrupt(aml, links[i].irq);
        aml_end_resources(aml, resources);
        describe_link_methods(aml, &links[i]);
        aml_end(aml, device);
    }
}

// Linux reads the whole table for each device, so it lists only the pins that can exist.
static void name_routes(struct aml *aml, const char *name, bool uses_links)
{
    size_t routes = aml_begin_routes(aml, name, PCI_DEVICES_MAX - 1 + PCI_LINES);
    for (unsigned slot = 0; slot < PCI_DEVICES_MAX; slot++) {
        unsigned pin_count = slot == PCI_SLOT_OPTIONAL ? PCI_LINES : 1;
        for (unsigned pin = 1; pin <= pin_count; pin++) {
            unsigned line = pci_line(slot, pin);
            aml_add_route(aml, slot, pin - 1, uses_links ? links[line].path : NULL,
                          ACPI_PCI_INTERRUPT + line);
        }
    }
    aml_end(aml, routes);
}

void acpi_pc_describe_routes(struct aml *aml, const struct acpi_machine *machine)
{
    if (!machine->is_pc) {
        name_routes(aml, "_PRT", false);
        return;
    }
    name_routes(aml, "PRTA", false);
    name_routes(aml, "PRTP", true);
    size_t method = aml_begin_method(aml, "_PRT", 0);
    aml_read(aml, "PICM");
    size_t condition = aml_begin_if(aml, 1);
    aml_return(aml, "_SB_.PCI0.PRTA");
    aml_end(aml, condition);
    aml_return(aml, "_SB_.PCI0.PRTP");
    aml_end(aml, method);
}

// --- the ISA bridge ------------------------------------------------------------------------------

enum { RANGES_MAX = 3 };

static const struct chip {
    const char *name, *id;
    struct {
        uint16_t first;
        uint8_t count; // 0: no more
    } ports[RANGES_MAX];
    int irq; // -1: none
} chips[] = {
    {"PIC_", "PNP0000", {{0x20, 2}, {0xa0, 2}, {0x4d0, 2}}, 2},
    {"PIT_", "PNP0100", {{0x40, 4}}, 0},
    {"MBRD", // ports that have no driver, and must not be given to other devices
     "PNP0C02",
     {{0x61, 1}, {FW_CFG_PORT, FW_CFG_PORTS}, {ACPI_PORT_PC, ACPI_PORTS_END - ACPI_PORT_PC}},
     -1},
};

static void describe_chip(struct aml *aml, const struct chip *chip)
{
    size_t device = aml_begin_device(aml, chip->name);
    aml_name_id(aml, "_HID", chip->id);
    size_t resources = aml_begin_resources(aml);
    for (unsigned i = 0; i < RANGES_MAX && chip->ports[i].count > 0; i++)
        aml_add_ports(aml, chip->ports[i].first, chip->ports[i].count);
    if (chip->irq >= 0)
        aml_add_interrupt(aml, (uint8_t)chip->irq);
    aml_end_resources(aml, resources);
    aml_end(aml, device);
}

size_t acpi_pc_begin_isa(struct aml *aml)
{
    size_t device = aml_begin_device(aml, "ISA_");
    aml_name_number(aml, "_ADR", PC_BRIDGES_SLOT << 16);
    for (unsigned i = 0; i < PCI_LINES; i++)
        aml_name_config(aml, links[i].route, (uint8_t)(PC_BRIDGES_ROUTES_AT + i));
    for (size_t i = 0; i < sizeof(chips) / sizeof(chips[0]); i++)
        describe_chip(aml, &chips[i]);
    return device;
}
