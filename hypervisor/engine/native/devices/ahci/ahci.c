// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/ahci/ahci.h"

#include <linux/pci_regs.h>
#include <string.h>

#include "base/check.h"
#include "hypervisor/engine/native/devices/device_state.h"

// AHCI 1.3, 3.1.
enum { CAP = 0x00, GHC = 0x04, IS = 0x08, PI = 0x0c, VS = 0x10 };
enum { GHC_RESET = 1 << 0, GHC_INTERRUPTS = 1 << 1, VERSION = 0x00010300 };

#define GHC_AHCI     UINT32_C(0x80000000)
// 64-bit addresses, NCQ, command list override, 3 Gbit/s, AHCI only, PIO of several blocks, 32
// slots
#define CAPABILITIES UINT32_C(0xc1249f00)

// ICH9's own configuration registers.
enum { CONFIG_MAP = 0x90, MAP_AHCI = 0x40, CONFIG_PORTS = 0x92, MSI_BYTES = 14 };

_Static_assert(AHCI_PORTS_AT + AHCI_PORTS_MAX * AHCI_PORT_BYTES <= AHCI_BAR_BYTES, "all ports fit");

// --- interrupts ----------------------------------------------------------------------------------

static uint64_t get_msi(const struct ahci *ahci, unsigned offset, unsigned size)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < size; i++)
        value |= (uint64_t)ahci->pci.config[ahci->msi_at + offset + i] << (8 * i);
    return value;
}

// A bit of IS that the guest clears is set again while its port has a cause (AHCI 1.3, 10.7.2).
static void update(struct ahci *ahci)
{
    for (unsigned i = 0; i < ahci->port_count; i++) {
        if ((ahci->ports[i].interrupts & ahci->ports[i].enabled_interrupts) != 0)
            ahci->interrupts |= 1u << i;
    }
    bool is_due = ahci->has_interrupts && ahci->interrupts != 0;
    bool uses_msi = (get_msi(ahci, PCI_MSI_FLAGS, 1) & PCI_MSI_FLAGS_ENABLE) != 0;
    bool sends = is_due && uses_msi && ahci->dma.is_enabled;
    pci_set_pin(ahci->bus, &ahci->pci, is_due && !uses_msi);
    if (sends && !ahci->has_sent_message)
        ahci->wires.send_message(ahci->wires.context, get_msi(ahci, PCI_MSI_ADDRESS_LO, 8),
                                 (uint32_t)get_msi(ahci, PCI_MSI_DATA_64, 2));
    ahci->has_sent_message = sends;
    if (ahci->wires.changed != NULL)
        ahci->wires.changed(ahci->wires.context);
}

static void on_configured(void *context)
{
    struct ahci *ahci = context;
    ahci->dma.is_enabled = (ahci->pci.config[PCI_COMMAND] & PCI_COMMAND_MASTER) != 0;
    update(ahci);
}

// --- registers -----------------------------------------------------------------------------------

static struct ahci_port *port_at(struct ahci *ahci, uint32_t offset)
{
    uint32_t index = (offset - AHCI_PORTS_AT) / AHCI_PORT_BYTES;
    return offset >= AHCI_PORTS_AT && index < ahci->port_count ? &ahci->ports[index] : NULL;
}

static uint32_t read_register(struct ahci *ahci, uint32_t offset)
{
    const struct ahci_port *port = port_at(ahci, offset);
    switch (offset) {
    case CAP:
        return CAPABILITIES | (ahci->port_count - 1);
    case GHC:
        return GHC_AHCI | (ahci->has_interrupts ? GHC_INTERRUPTS : 0);
    case IS:
        return ahci->interrupts;
    case PI:
        return (1u << ahci->port_count) - 1;
    case VS:
        return VERSION;
    default:
        return port != NULL ? ahci_port_read(port, offset % AHCI_PORT_BYTES) : 0;
    }
}

static void reset(struct ahci *ahci)
{
    ahci->has_interrupts = false;
    ahci->interrupts = 0;
    for (unsigned i = 0; i < ahci->port_count; i++)
        ahci_port_reset(&ahci->ports[i]);
}

static void write_register(struct ahci *ahci, uint32_t offset, uint32_t value, uint32_t mask)
{
    struct ahci_port *port = port_at(ahci, offset);
    if (port != NULL) {
        ahci_port_write(port, offset % AHCI_PORT_BYTES, value, mask);
    } else if (offset == GHC && (value & GHC_RESET) != 0) {
        reset(ahci);
    } else if (offset == GHC && (mask & GHC_INTERRUPTS) != 0) {
        ahci->has_interrupts = (value & GHC_INTERRUPTS) != 0;
    } else if (offset == IS) {
        ahci->interrupts &= ~value;
        ahci->has_sent_message = false;
    }
}

static void on_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    uint32_t value = 0;
    for (unsigned i = 0; i < size; i++, offset++) {
        if (i == 0 || offset % 4 == 0)
            value = read_register(context, offset & ~3u);
        bytes[i] = (uint8_t)(value >> (8 * (offset % 4)));
    }
}

static void on_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    uint32_t value = 0, mask = 0;
    for (unsigned i = 0; i < size; i++, offset++) {
        value |= (uint32_t)bytes[i] << (8 * (offset % 4));
        mask |= UINT32_C(0xff) << (8 * (offset % 4));
        if (i + 1 == size || offset % 4 == 3) {
            write_register(context, offset & ~3u, value, mask);
            value = mask = 0;
        }
    }
    update(context);
}

// --- life ----------------------------------------------------------------------------------------

static void add_msi(struct ahci *ahci)
{
    ahci->msi_at = pci_add_capability(&ahci->pci, PCI_CAP_ID_MSI, MSI_BYTES);
    uint8_t *writable = ahci->pci.writable + ahci->msi_at;
    ahci->pci.config[ahci->msi_at + PCI_MSI_FLAGS] = PCI_MSI_FLAGS_64BIT;
    writable[PCI_MSI_FLAGS] = PCI_MSI_FLAGS_ENABLE;
    memset(writable + PCI_MSI_ADDRESS_LO, 0xff, MSI_BYTES - PCI_MSI_ADDRESS_LO);
    writable[PCI_MSI_ADDRESS_LO] = 0xfc;
}

void ahci_init(struct ahci *ahci, struct pci *bus, const struct guest_memory *memory,
               const struct ahci_wires *wires)
{
    static const struct pci_identity ich9 = {0x8086, 0x2922, 0x1af4, 0x1100, 0x010601, 2};
    static const struct pci_bar registers = {
        .bytes = AHCI_BAR_BYTES, .read = on_read, .write = on_write};
    memset(ahci, 0, sizeof(*ahci));
    ahci->bus = bus;
    ahci->wires = *wires;
    ahci->dma.memory = memory;
    ahci->pci.context = ahci;
    ahci->pci.configured = on_configured;
    pci_add_optional(bus, &ahci->pci, &ich9, PCI_FUNCTION_AHCI);
    pci_add_bar(bus, &ahci->pci, AHCI_BAR, &registers);
    pci_add_pin(&ahci->pci, 1);
    add_msi(ahci);
    ahci->pci.config[CONFIG_MAP] = MAP_AHCI;
    memset(ahci->pci.writable + CONFIG_PORTS, 0xff, 2);
}

void ahci_add_drive(struct ahci *ahci, const struct ata_drive *drive,
                    const struct block_storage *storage)
{
    CHECK(ahci->port_count < AHCI_PORTS_MAX);
    struct ahci_port *port = &ahci->ports[ahci->port_count++];
    port->dma = &ahci->dma;
    port->drive = *drive;
    port->storage = *storage;
    ahci_port_reset(port);
}

void ahci_complete(struct ahci *ahci, unsigned port, unsigned tag, bool is_good)
{
    ahci_port_complete(&ahci->ports[port], tag, is_good);
    update(ahci);
}

void ahci_restart(struct ahci *ahci, unsigned port)
{
    ahci_port_restart(&ahci->ports[port]);
    update(ahci);
}

// The configuration comes last, because loading it sets the interrupt pin from all the rest.
void ahci_state(struct ahci *ahci, struct device_state *state)
{
    device_state_flag(state, &ahci->has_interrupts);
    device_state_u32(state, &ahci->interrupts);
    device_state_flag(state, &ahci->has_sent_message);
    ahci->interrupts &= (1u << ahci->port_count) - 1;
    for (unsigned i = 0; i < ahci->port_count; i++)
        ahci_port_state(&ahci->ports[i], state);
    pci_device_state(&ahci->pci, state);
}
