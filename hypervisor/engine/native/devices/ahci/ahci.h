// SPDX-License-Identifier: Apache-2.0
// A Serial ATA controller (AHCI 1.3) with the PCI identity of Intel's ICH9, and INTx or one MSI.
// Every port has a drive; there is no hot-plug, port multiplier or link power management.
// The caller holds the lock of the machine's devices.
#pragma once

#include "hypervisor/engine/native/devices/ahci/ahci_port.h"
#include "hypervisor/engine/native/devices/pci/pci.h"

enum { AHCI_PORTS_MAX = 17, AHCI_BAR = 5, AHCI_BAR_BYTES = 4096, AHCI_PORTS_AT = 0x100 };

struct ahci_wires {
    void (*send_message)(void *context, uint64_t address, uint32_t data);
    void (*changed)(void *context); // may be NULL; a command may have moved or locked a tray
    void *context;
};

struct ahci {
    struct pci *bus;
    struct pci_device pci;
    uint8_t msi_at; // in the configuration
    struct ahci_wires wires;
    struct ahci_dma dma;
    bool has_interrupts;   // GHC.IE
    uint32_t interrupts;   // IS, a bit for each port
    bool has_sent_message; // for those
    struct ahci_port ports[AHCI_PORTS_MAX];
    unsigned port_count;
};

// `memory` outlives the controller.
void ahci_init(struct ahci *ahci, struct pci *bus, const struct guest_memory *memory,
               const struct ahci_wires *wires);
// The next port, before the guest runs.
void ahci_add_drive(struct ahci *ahci, const struct ata_drive *drive,
                    const struct block_storage *storage);
// The storage of a port has completed a request.
void ahci_complete(struct ahci *ahci, unsigned port, unsigned tag, bool is_good);
// It has dropped all requests, or the state has been loaded: unfinished commands start again.
void ahci_restart(struct ahci *ahci, unsigned port);
void ahci_state(struct ahci *ahci, struct device_state *state);
