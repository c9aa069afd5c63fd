// SPDX-License-Identifier: Apache-2.0
// Slots of the PCI bus whose devices come and go while the guest runs. The guest hears of it by an
// interrupt, for which the ACPI tables have a method
// (hypervisor/engine/native/boot/acpi_devices.c): it looks at the whole bus again, and lets go of
// what it is asked for.
//
//   pci_slots_tell ──► interrupt ──► method: looks at the bus, finds what has come or is missing
//   pci_slots_ask  ──► interrupt ──► method: reads our register, unbinds the driver, _EJ0
//                                              └─► writes it: the slot is empty ──► wires->left
//
// The register is four ports, a bit for each slot. Read: slots that the guest is asked for, each
// told once. Written: it has let go of them; of what it was not asked for it does not rid itself.
#pragma once

#include <stdint.h>

struct device_state;
struct pci;

enum { PCI_SLOTS_PORTS = 4 };

struct pci_slots_wires {
    void (*interrupt)(void *context);
    void (*left)(void *context); // pci_slots_take_left has something
    void *context;
};

struct pci_slots {
    struct pci *pci;
    struct pci_slots_wires wires;
    uint32_t news;  // slots that the guest has not read yet that it is asked for
    uint32_t asked; // and all that it is asked for
    uint32_t left;  // that it has let go, and that nobody has taken yet
};

void pci_slots_init(struct pci_slots *slots, struct pci *pci, const struct pci_slots_wires *wires);
uint8_t pci_slots_read(void *slots, uint16_t port);
void pci_slots_write(void *slots, uint16_t port, uint8_t value);
// Something has come, or is gone without having been asked for.
void pci_slots_tell(const struct pci_slots *slots);
// Asks the guest to let go of what is in a slot.
void pci_slots_ask(struct pci_slots *slots, unsigned slot);
// It may keep it.
void pci_slots_keep(struct pci_slots *slots, unsigned slot);
// What it has let go of since it was last taken, a bit each. The devices are not on the bus any
// more.
uint32_t pci_slots_take_left(struct pci_slots *slots);
void pci_slots_state(struct pci_slots *slots, struct device_state *state);
