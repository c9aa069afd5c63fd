// SPDX-License-Identifier: Apache-2.0
// The PCI bus: configuration space of its devices, which the guest reaches through two ports or
// through memory (ECAM, PCI Express 7.2.2), and the window of memory in which devices answer.
//
//   0xcf8, 0xcfc ─┐                      ┌─ host bridge
//                 ├─► configuration of ──┼─ device 1 ─ register 0x10: where its memory is
//   ECAM ─────────┘                      └─ ...           │
//   an address in the window ─────────────────────────────┴─► read, write of that device
//
// Each device has one range of memory, whose first place we choose as firmware would; the guest
// itself places what comes once it runs (hypervisor/devices/pci/pci_slots.h). One access at a time:
// the caller holds the lock of the machine's devices.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    PCI_DEVICES_MAX = 32, // the bridge included
    PCI_FUNCTIONS_MAX = 40,
    PCI_SLOT_FIRST = 8, // from here on devices come and go; before it stands what always stays
    PCI_CONFIG_BYTES = 256,
    PCI_PORT_ADDRESS = 0xcf8,
    PCI_PORTS = 8,
};

// As far as firmware gives places to devices that it finds behind a bridge unknown to it.
#define PCI_WINDOW_ADDRESS UINT64_C(0xe0000000)
#define PCI_WINDOW_BYTES   UINT64_C(0x1ec00000)
#define PCI_ECAM_ADDRESS   UINT64_C(0xd0000000)
#define PCI_ECAM_BYTES     UINT64_C(0x00100000) // of one bus

struct device_state;
struct power;

struct pci_device {
    uint8_t config[PCI_CONFIG_BYTES];
    uint8_t writable[PCI_CONFIG_BYTES]; // which bits the guest changes
    uint32_t memory_bytes;              // a power of two; 0: none
    void *context;
    void (*read)(void *context, uint32_t offset, uint8_t *bytes, unsigned size);
    void (*write)(void *context, uint32_t offset, const uint8_t *bytes, unsigned size);
    void (*configured)(void *context); // the guest has changed something of `config`
    uint8_t capabilities_end;
    uint8_t place; // on the bus: eight times the device's number, and the function's
};

struct pci {
    struct pci_device *devices[PCI_FUNCTIONS_MAX]; // the caller's
    unsigned count;
    uint8_t next_place;
    uint64_t next_address; // in the window
    bool is_running;       // the guest is, and gives places in the window from now on
    struct pci_device bridge;
    uint32_t address;          // that the guest has put into the first port
    uint16_t last_port;        // that was written to
    const struct power *power; // who resets the machine; NULL: the guest has other ways
};

struct pci_identity {
    uint16_t vendor, device, subsystem_vendor, subsystem;
    uint32_t class_code; // 24 bits
    uint8_t revision;
};

void pci_init(struct pci *pci);
// Fills the device's configuration and gives it a place on the bus and in the window.
void pci_add(struct pci *pci, struct pci_device *device, const struct pci_identity *identity);
// The same for a slot, from PCI_SLOT_FIRST on, in which nobody is.
void pci_add_in_slot(struct pci *pci, struct pci_device *device,
                     const struct pci_identity *identity, unsigned slot);
// NULL: the slot is empty.
struct pci_device *pci_in_slot(const struct pci *pci, unsigned slot);
// The guest does not find the device any more. Nothing happens if it is not there.
void pci_remove(struct pci *pci, const struct pci_device *device);
// One more function, 1 to 7, of the device that was added last.
void pci_add_function(struct pci *pci, struct pci_device *device,
                      const struct pci_identity *identity, uint8_t function);
// What it is, in its configuration.
void pci_identify(struct pci_device *device, const struct pci_identity *identity);
// A capability of `size` bytes, of which the first two are ours to fill: returns where it stands in
// `config`.
uint8_t pci_add_capability(struct pci_device *device, uint8_t id, uint8_t size);
// Where the guest sees the device's memory now; 0: nowhere.
uint64_t pci_memory_address(const struct pci_device *device);

// What the guest has set; the device hears of it.
void pci_device_state(struct pci_device *device, struct device_state *state);

// Of the bus itself.
void pci_state(struct pci *pci, struct device_state *state);

uint8_t pci_port_read(void *pci, uint16_t port);
void pci_port_write(void *pci, uint16_t port, uint8_t value);
// False if nobody answers there.
bool pci_read(struct pci *pci, uint64_t address, uint8_t *bytes, unsigned size);
bool pci_write(struct pci *pci, uint64_t address, const uint8_t *bytes, unsigned size);
