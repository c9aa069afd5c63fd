// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/pci/pci.h"

#include <linux/pci_regs.h>
#include <string.h>

#include "base/check.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/power.h"

enum {
    FUNCTIONS = 8, // of a device
    HAS_FUNCTIONS = 0x80,
    CAPABILITIES_BEGIN = 0x40,
    ECAM_FUNCTION_BYTES = 4096,
    ENABLED = 0x80, // the highest bit of the address port
};

// --- INTx ----------------------------------------------------------------------------------------

static bool drives_pin(const struct pci_device *device)
{
    return (device->config[PCI_STATUS] & PCI_STATUS_INTERRUPT) != 0 &&
           (device->config[PCI_COMMAND + 1] & PCI_COMMAND_INTX_DISABLE >> 8) == 0;
}

// A line is high while any of its devices drives it.
static void update_lines(struct pci *pci)
{
    unsigned before = pci->lines, lines = 0;
    for (unsigned i = 0; i < pci->count; i++) {
        const struct pci_device *device = pci->devices[i];
        if (drives_pin(device))
            lines |= 1u << pci_line(device->place / FUNCTIONS, device->config[PCI_INTERRUPT_PIN]);
    }
    pci->lines = (uint8_t)lines;
    for (unsigned line = 0; line < PCI_LINES && pci->interrupt != NULL; line++) {
        if (((before ^ lines) >> line & 1) != 0)
            pci->interrupt(pci->context, line, (lines >> line & 1) != 0);
    }
}

void pci_add_pin(struct pci_device *device, uint8_t pin)
{
    device->config[PCI_INTERRUPT_PIN] = pin;
    device->writable[PCI_INTERRUPT_LINE] = 0xff;
    device->writable[PCI_COMMAND + 1] |= PCI_COMMAND_INTX_DISABLE >> 8;
}

void pci_set_pin(struct pci *pci, struct pci_device *device, bool is_high)
{
    device->config[PCI_STATUS] &= (uint8_t)~PCI_STATUS_INTERRUPT;
    device->config[PCI_STATUS] |= is_high ? PCI_STATUS_INTERRUPT : 0;
    update_lines(pci);
}

// --- devices -------------------------------------------------------------------------------------

static void put(uint8_t *bytes, uint64_t value, unsigned size)
{
    for (unsigned i = 0; i < size; i++)
        bytes[i] = (uint8_t)(value >> (8 * i));
}

static uint32_t get32(const uint8_t *bytes)
{
    return (uint32_t)bytes[0] | (uint32_t)bytes[1] << 8 | (uint32_t)bytes[2] << 16 |
           (uint32_t)bytes[3] << 24;
}

static uint32_t take_memory(struct pci *pci, uint32_t bytes)
{
    uint64_t mask = bytes - 1, address = (pci->next_address + mask) & ~mask;
    pci->next_address = address + bytes;
    CHECK(address + bytes <= PCI_WINDOW_ADDRESS + PCI_WINDOW_BYTES);
    return (uint32_t)address;
}

static uint32_t take_ports(struct pci *pci, uint32_t count)
{
    uint32_t first = (pci->next_port + count - 1) & ~(count - 1);
    CHECK(first + count <= UINT16_MAX);
    pci->next_port = (uint16_t)(first + count);
    return first;
}

static void place_memory(struct pci *pci, struct pci_device *device)
{
    put(device->config + PCI_BASE_ADDRESS_0, take_memory(pci, device->memory_bytes), 4);
    device->config[PCI_COMMAND] = PCI_COMMAND_MEMORY;
}

void pci_identify(struct pci_device *device, const struct pci_identity *identity)
{
    put(device->config + PCI_VENDOR_ID, identity->vendor, 2);
    put(device->config + PCI_DEVICE_ID, identity->device, 2);
    put(device->config + PCI_CLASS_REVISION, identity->class_code << 8 | identity->revision, 4);
    put(device->config + PCI_SUBSYSTEM_VENDOR_ID, identity->subsystem_vendor, 2);
    put(device->config + PCI_SUBSYSTEM_ID, identity->subsystem, 2);
}

static void add_at(struct pci *pci, struct pci_device *device, const struct pci_identity *identity,
                   uint8_t place)
{
    CHECK(pci->count < PCI_FUNCTIONS_MAX);
    pci_identify(device, identity);
    device->place = place;
    put(device->writable + PCI_COMMAND, PCI_COMMAND_MEMORY | PCI_COMMAND_MASTER, 2);
    if (device->memory_bytes > 0) {
        // The guest writes ones to it and reads back the bits that count: those above the size.
        put(device->writable + PCI_BASE_ADDRESS_0, ~(device->memory_bytes - 1), 4);
        if (!pci->is_running)
            place_memory(pci, device);
    }
    pci->devices[pci->count++] = device;
}

void pci_add(struct pci *pci, struct pci_device *device, const struct pci_identity *identity)
{
    CHECK(pci->next_place < PCI_SLOT_FIRST * FUNCTIONS);
    add_at(pci, device, identity, pci->next_place);
    pci->next_place += FUNCTIONS;
}

void pci_add_in_slot(struct pci *pci, struct pci_device *device,
                     const struct pci_identity *identity, unsigned slot)
{
    CHECK(slot >= PCI_SLOT_FIRST && slot < PCI_DEVICES_MAX && pci_in_slot(pci, slot) == NULL);
    add_at(pci, device, identity, (uint8_t)(slot * FUNCTIONS));
}

struct pci_device *pci_in_slot(const struct pci *pci, unsigned slot)
{
    for (unsigned i = 0; i < pci->count; i++) {
        if (pci->devices[i]->place == slot * FUNCTIONS)
            return pci->devices[i];
    }
    return NULL;
}

void pci_remove(struct pci *pci, const struct pci_device *device)
{
    for (unsigned i = 0; i < pci->count; i++) {
        if (pci->devices[i] != device)
            continue;
        pci->count--;
        memmove(pci->devices + i, pci->devices + i + 1, (pci->count - i) * sizeof(pci->devices[0]));
        update_lines(pci);
        return;
    }
}

static void add_function(struct pci *pci, struct pci_device *device,
                         const struct pci_identity *identity, uint8_t first, uint8_t function)
{
    for (unsigned i = 0; i < pci->count; i++) {
        if (pci->devices[i]->place == first)
            pci->devices[i]->config[PCI_HEADER_TYPE] = HAS_FUNCTIONS;
    }
    add_at(pci, device, identity, first + function);
}

void pci_add_function(struct pci *pci, struct pci_device *device,
                      const struct pci_identity *identity, uint8_t function)
{
    add_function(pci, device, identity, pci->next_place - FUNCTIONS, function);
}

void pci_add_optional(struct pci *pci, struct pci_device *device,
                      const struct pci_identity *identity, uint8_t function)
{
    CHECK(pci_in_slot(pci, PCI_SLOT_OPTIONAL) != NULL);
    add_function(pci, device, identity, PCI_SLOT_OPTIONAL * FUNCTIONS, function);
}

static size_t bar_offset(unsigned index)
{
    return PCI_BASE_ADDRESS_0 + (size_t)index * 4;
}

void pci_add_bar(struct pci *pci, struct pci_device *device, unsigned index,
                 const struct pci_bar *bar)
{
    uint8_t command = bar->is_io ? PCI_COMMAND_IO : PCI_COMMAND_MEMORY;
    uint32_t value = bar->is_io ? PCI_BASE_ADDRESS_SPACE_IO : 0;
    value |= bar->is_prefetchable ? PCI_BASE_ADDRESS_MEM_PREFETCH : 0;
    device->bars[index] = *bar;
    device->writable[PCI_COMMAND] |= command;
    if (!pci->is_running) {
        value |= bar->is_io ? take_ports(pci, bar->bytes) : take_memory(pci, bar->bytes);
        device->config[PCI_COMMAND] |= command;
    }
    put(device->writable + bar_offset(index), ~(bar->bytes - 1), 4);
    put(device->config + bar_offset(index), value, 4);
}

uint64_t pci_bar_address(const struct pci_device *device, unsigned index)
{
    const struct pci_bar *bar = &device->bars[index];
    uint8_t command = bar->is_io ? PCI_COMMAND_IO : PCI_COMMAND_MEMORY;
    bool answers = bar->bytes > 0 && (device->config[PCI_COMMAND] & command) != 0;
    return answers ? get32(device->config + bar_offset(index)) & ~(bar->bytes - 1) : 0;
}

uint8_t pci_add_capability(struct pci_device *device, uint8_t id, uint8_t size)
{
    uint8_t place = device->capabilities_end != 0 ? device->capabilities_end : CAPABILITIES_BEGIN;
    CHECK(place + size <= PCI_CONFIG_BYTES - 4);
    device->config[place] = id;
    device->config[place + 1] = device->config[PCI_CAPABILITY_LIST];
    device->config[PCI_CAPABILITY_LIST] = place;
    device->config[PCI_STATUS] |= PCI_STATUS_CAP_LIST;
    device->capabilities_end = (uint8_t)((place + size + 3) & ~3);
    return place;
}

uint64_t pci_memory_address(const struct pci_device *device)
{
    bool answers =
        device->memory_bytes > 0 && (device->config[PCI_COMMAND] & PCI_COMMAND_MEMORY) != 0;
    return answers ? get32(device->config + PCI_BASE_ADDRESS_0) & ~UINT64_C(15) : 0;
}

void pci_device_state(struct pci_device *device, struct device_state *state)
{
    for (unsigned i = 0; i < PCI_CONFIG_BYTES; i++) {
        uint8_t value = device->config[i] & device->writable[i];
        device_state_u8(state, &value);
        device->config[i] =
            (device->config[i] & (uint8_t)~device->writable[i]) | (value & device->writable[i]);
    }
    if (state->loads && device->configured != NULL)
        device->configured(device->context);
}

void pci_state(struct pci *pci, struct device_state *state)
{
    device_state_u32(state, &pci->address);
    device_state_u16(state, &pci->last_port);
}

void pci_init(struct pci *pci)
{
    // As QEMU's generic bridge: kernels look for one before they trust the ports.
    static const struct pci_identity bridge = {0x1b36, 0x0008, 0x1af4, 0x1100, 0x060000, 0};
    *pci = (struct pci){.next_address = PCI_WINDOW_ADDRESS, .next_port = PCI_IO_FIRST};
    pci_add(pci, &pci->bridge, &bridge);
}

// --- configuration -------------------------------------------------------------------------------

static struct pci_device *device_at(struct pci *pci, unsigned function, uint32_t offset)
{
    for (unsigned i = 0; i < pci->count && offset < PCI_CONFIG_BYTES; i++) {
        if (pci->devices[i]->place == function)
            return pci->devices[i];
    }
    return NULL;
}

// Behind the 256 bytes are zeros: there are no extended capabilities.
static uint8_t config_read(struct pci *pci, unsigned function, uint32_t offset)
{
    const struct pci_device *device = device_at(pci, function, offset);
    if (device == NULL)
        return device_at(pci, function, 0) != NULL ? 0 : 0xff;
    return device->config[offset];
}

static void config_write(struct pci *pci, unsigned function, uint32_t offset, const uint8_t *bytes,
                         unsigned size)
{
    struct pci_device *device = device_at(pci, function, offset + size - 1);
    if (device == NULL)
        return;
    for (unsigned i = 0; i < size; i++) {
        uint8_t mask = device->writable[offset + i];
        uint8_t kept = device->config[offset + i] & (uint8_t)~mask;
        device->config[offset + i] = kept | (bytes[i] & mask);
    }
    update_lines(pci);
    if (device->configured != NULL)
        device->configured(device->context);
}

// --- ports ---------------------------------------------------------------------------------------

uint8_t pci_port_read(void *context, uint16_t port)
{
    struct pci *pci = context;
    if (port < 4)
        return (uint8_t)(pci->address >> (8 * port));
    bool is_ours = pci->address >> 24 == ENABLED && (pci->address >> 16 & 0xff) == 0;
    return is_ours ? config_read(pci, pci->address >> 8 & 0xff, (pci->address & 0xfc) + port - 4u)
                   : 0xff;
}

// In the middle of the address is a PC's reset register, for whoever writes that byte alone.
static bool is_reset(struct pci *pci, uint16_t port, uint8_t value)
{
    enum { RESET_PORT = 1, RESETS = 1 << 2 };
    uint16_t before = pci->last_port;
    pci->last_port = port;
    return port == RESET_PORT && before != 0 && (value & RESETS) != 0 && pci->power != NULL;
}

void pci_port_write(void *context, uint16_t port, uint8_t value)
{
    struct pci *pci = context;
    unsigned shift = 8u * (port & 3u);
    if (is_reset(pci, port, value))
        pci->power->wish(pci->power->context, POWER_RESET);
    else if (port < 4)
        pci->address = (pci->address & ~(0xffu << shift)) | (uint32_t)value << shift;
    else if (pci->address >> 24 == ENABLED && (pci->address >> 16 & 0xff) == 0)
        config_write(pci, pci->address >> 8 & 0xff, (pci->address & 0xfc) + port - 4u, &value, 1);
}

// --- memory --------------------------------------------------------------------------------------

static bool is_in(uint64_t address, unsigned size, uint64_t first, uint64_t bytes)
{
    return address >= first && address - first <= bytes - size;
}

static struct pci_device *answering(const struct pci *pci, uint64_t address, unsigned size)
{
    for (unsigned i = 0; i < pci->count; i++) {
        uint64_t first = pci_memory_address(pci->devices[i]);
        if (first != 0 && is_in(address, size, first, pci->devices[i]->memory_bytes))
            return pci->devices[i];
    }
    return NULL;
}

struct bar_access {
    const struct pci_bar *bar; // NULL: no range of pci_add_bar has it
    void *context;
    uint32_t offset;
};

static struct bar_access find_bar(const struct pci *pci, bool is_io, uint64_t address,
                                  unsigned size)
{
    for (unsigned i = 0; i < pci->count; i++) {
        const struct pci_device *device = pci->devices[i];
        for (unsigned index = 0; index < PCI_BARS; index++) {
            const struct pci_bar *bar = &device->bars[index];
            uint64_t first =
                bar->read != NULL && bar->is_io == is_io ? pci_bar_address(device, index) : 0;
            if (first != 0 && is_in(address, size, first, bar->bytes))
                return (struct bar_access){bar, device->context, (uint32_t)(address - first)};
        }
    }
    return (struct bar_access){.bar = NULL};
}

static bool bar_read(struct bar_access access, uint8_t *bytes, unsigned size)
{
    if (access.bar != NULL)
        access.bar->read(access.context, access.offset, bytes, size);
    return access.bar != NULL;
}

static bool bar_write(struct bar_access access, const uint8_t *bytes, unsigned size)
{
    if (access.bar != NULL)
        access.bar->write(access.context, access.offset, bytes, size);
    return access.bar != NULL;
}

// The board's own ports are below 0x1000, and a BAR must not hide them.
bool pci_io_read(struct pci *pci, uint16_t port, uint8_t *bytes, unsigned size)
{
    return port >= PCI_IO_MIN && bar_read(find_bar(pci, true, port, size), bytes, size);
}

bool pci_io_write(struct pci *pci, uint16_t port, const uint8_t *bytes, unsigned size)
{
    return port >= PCI_IO_MIN && bar_write(find_bar(pci, true, port, size), bytes, size);
}

// Firmware may have put a device where the configuration would be: then that answers.
static bool is_config(uint64_t address, unsigned size, const struct pci_device *device)
{
    return device == NULL && is_in(address, size, PCI_ECAM_ADDRESS, PCI_ECAM_BYTES);
}

bool pci_read(struct pci *pci, uint64_t address, uint8_t *bytes, unsigned size)
{
    struct pci_device *device = answering(pci, address, size);
    if (device == NULL && bar_read(find_bar(pci, false, address, size), bytes, size))
        return true;
    if (is_config(address, size, device)) {
        uint32_t offset = (uint32_t)(address - PCI_ECAM_ADDRESS);
        for (unsigned i = 0; i < size; i++, offset++)
            bytes[i] = config_read(pci, offset / ECAM_FUNCTION_BYTES, offset % ECAM_FUNCTION_BYTES);
        return true;
    }
    if (device != NULL)
        device->read(device->context, (uint32_t)(address - pci_memory_address(device)), bytes,
                     size);
    return device != NULL;
}

bool pci_write(struct pci *pci, uint64_t address, const uint8_t *bytes, unsigned size)
{
    struct pci_device *device = answering(pci, address, size);
    if (device == NULL && bar_write(find_bar(pci, false, address, size), bytes, size))
        return true;
    if (is_config(address, size, device)) {
        uint32_t offset = (uint32_t)(address - PCI_ECAM_ADDRESS);
        config_write(pci, offset / ECAM_FUNCTION_BYTES, offset % ECAM_FUNCTION_BYTES, bytes, size);
        return true;
    }
    if (device != NULL)
        device->write(device->context, (uint32_t)(address - pci_memory_address(device)), bytes,
                      size);
    return device != NULL;
}
