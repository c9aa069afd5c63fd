// SPDX-License-Identifier: Apache-2.0
// The I/O ports of the devices that the ACPI tables describe, and the values written to them.
#pragma once

enum {
    ACPI_PORT_PC = 0x600,    // pc_power, where SeaBIOS expects it
    ACPI_PORT_SLEEP = 0x620, // control, then status
    ACPI_PORT_RESET = 0x622,
    ACPI_SLEEP_OFF = 5, // what the guest writes as type to power off
    ACPI_RESET = 1,     // and to reset

    ACPI_PORT_SLOTS = 0x630,      // pci_slots
    ACPI_PORT_GENERATION = 0x640, // vmgenid
    ACPI_PORTS_END = 0x650,
};
