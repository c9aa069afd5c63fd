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
// itself places what comes once it runs (hypervisor/engine/native/devices/pci/pci_slots.h). One
// access at a time: the caller holds the lock of the machine's devices.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    PCI_DEVICES_MAX = 32, // the bridge included
    PCI_FUNCTIONS_MAX = 48,
    PCI_SLOT_FIRST = 8, // from here on devices come and go; before it stands what always stays
    PCI_CONFIG_BYTES = 256,
    PCI_PORT_ADDRESS = 0xcf8,
    PCI_PORTS = 8,
    PCI_BARS = 6,
    PCI_LINES = 4,       // for INTx; pin P (1 to 4) of slot S is on line pci_line(S, P)
    PCI_IO_MIN = 0x1000, // an I/O BAR answers from here on
    PCI_IO_FIRST = 0xc000,

    // Slots 0 to 7 can all be taken, so optional devices are further functions of slot 1.
    PCI_SLOT_OPTIONAL = 1,
    PCI_FUNCTION_AHCI = 2,
    PCI_FUNCTION_DISPLAY = 4,
    PCI_FUNCTION_POINTER = 5,
};

// As far as firmware gives places to devices that it finds behind a bridge unknown to it.
#define PCI_WINDOW_ADDRESS UINT64_C(0xe0000000)
#define PCI_WINDOW_BYTES   UINT64_C(0x1ec00000)
#define PCI_ECAM_ADDRESS   UINT64_C(0xd0000000)
#define PCI_ECAM_BYTES     UINT64_C(0x00100000) // of one bus

struct device_state;
struct power;

// A range of memory or ports that a base address register places. Its functions get the device's
// context; NULL functions are for memory that KVM maps.
struct pci_bar {
    uint32_t bytes; // a power of two, at least 16; 0: none
    bool is_io, is_prefetchable;
    void (*read)(void *context, uint32_t offset, uint8_t *bytes, unsigned size);
    void (*write)(void *context, uint32_t offset, const uint8_t *bytes, unsigned size);
};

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
    struct pci_bar bars[PCI_BARS]; // those of pci_add_bar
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
    uint16_t next_port;
    uint8_t lines; // that are high, a bit each
    // NULL: the lines are not connected.
    void (*interrupt)(void *context, unsigned line, bool is_high);
    void *context;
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
// One of the PCI_FUNCTION_ devices. Slot 1 has its function 0 already.
void pci_add_optional(struct pci *pci, struct pci_device *device,
                      const struct pci_identity *identity, uint8_t function);
// For a device on the bus. Index 0 is taken if the device has `memory_bytes`.
void pci_add_bar(struct pci *pci, struct pci_device *device, unsigned index,
                 const struct pci_bar *bar);
// Where the guest sees that range now; 0: nowhere.
uint64_t pci_bar_address(const struct pci_device *device, unsigned index);

// Gives a device on the bus the INTx pin 1 to 4. Outside PCI_SLOT_OPTIONAL, ACPI routes only pin 1.
void pci_add_pin(struct pci_device *device, uint8_t pin);
// The level is not part of pci_device_state: a device sets it again when it is loaded.
void pci_set_pin(struct pci *pci, struct pci_device *device, bool is_high);
// As on the PIIX, for which SeaBIOS and OVMF fill in the devices' interrupt numbers.
static inline unsigned pci_line(unsigned slot, unsigned pin)
{
    return (slot + pin + PCI_LINES - 2) % PCI_LINES;
}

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
// The same for the ports of I/O BARs.
bool pci_io_read(struct pci *pci, uint16_t port, uint8_t *bytes, unsigned size);
bool pci_io_write(struct pci *pci, uint16_t port, const uint8_t *bytes, unsigned size);
