// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/net/e1000.h"

#include <linux/pci_regs.h>
#include <string.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/net/e1000_ring.h"

enum { MEMORY_BYTES = 0x20000, IO_BYTES = 64, IO_ADDRESS = 0, IO_DATA = 4, BUFFER_KIB = 64 };

#define ALL          UINT32_MAX
#define CTRL_PHY_RST (UINT32_C(1) << 31)
#define RAH_VALID    (UINT32_C(1) << 31)
#define RAH_BITS     (RAH_VALID | 0x3ffff)

// The registers that hold a value, in the order of the saved state. All others read as zero.
static const struct row {
    uint16_t first, count;
    uint32_t mask, initial;
} rows[] = {
    {E1000_CTRL, 1, ~(uint32_t)E1000_CTRL_RST, 0x00140240}, // link up at 1000 Mbit/s
    {E1000_EERD, 1, ALL, 0},
    {E1000_CTRL_EXT, 1, ~UINT32_C(0x3000), 0}, // speed check and EEPROM reload end at once
    {E1000_MDIC, 1, ALL, 1 << 28},
    {E1000_FCAL, 1, ALL, 0},
    {E1000_FCAH, 2, 0xffff, 0},
    {E1000_VET, 1, 0xffff, 0x8100},
    {E1000_ICR, 1, E1000_CAUSES, 0},
    {E1000_ITR, 1, 0xffff, 0},
    {E1000_IMS, 1, E1000_CAUSES, 0},
    {E1000_RCTL, 1, 0x06dfb3fe, 0},
    {E1000_FCTTV, 1, 0xffff, 0},
    {E1000_TXCW, 1, 0xc000ffff, 0},
    {E1000_TCTL, 1, 0x037ffffa, 0},
    {E1000_TIPG, 1, 0x3fffffff, 0},
    {E1000_AIFS, 1, 0xffff, 0},
    {E1000_LEDCTL, 1, ALL, 0x07068302},
    {E1000_PBA, 1, 0x7f, 48},
    {E1000_FCRTL, 1, 0x8000fff8, 0},
    {E1000_FCRTH, 1, 0xfff8, 0},
    {E1000_RX + E1000_BASE_LOW, 1, 0xfffffff0, 0},
    {E1000_RX + E1000_BASE_HIGH, 1, ALL, 0},
    {E1000_RX + E1000_LENGTH, 1, 0xfff80, 0},
    {E1000_RX + E1000_HEAD, 1, 0xffff, 0},
    {E1000_RX + E1000_TAIL, 1, 0xffff, 0},
    {E1000_RX + E1000_DELAY, 1, 0xffff, 0},
    {E1000_RX + E1000_DCTL, 1, ALL, 0x01010000},
    {E1000_RX + E1000_ABSOLUTE_DELAY, 1, 0xffff, 0},
    {E1000_RSRPD, 1, 0xfff, 0},
    {E1000_TXDMAC, 1, 1, 1},
    {E1000_TX + E1000_BASE_LOW, 1, 0xfffffff0, 0},
    {E1000_TX + E1000_BASE_HIGH, 1, ALL, 0},
    {E1000_TX + E1000_LENGTH, 1, 0xfff80, 0},
    {E1000_TX + E1000_HEAD, 1, 0xffff, 0},
    {E1000_TX + E1000_TAIL, 1, 0xffff, 0},
    {E1000_TX + E1000_DELAY, 1, 0xffff, 0},
    {E1000_TX + E1000_DCTL, 1, ALL, 0},
    {E1000_TX + E1000_ABSOLUTE_DELAY, 1, 0xffff, 0},
    {E1000_TSPMT, 1, ALL, 0x01000400},
    {E1000_STATISTICS, E1000_STATISTICS_END - E1000_STATISTICS, ALL, 0},
    {E1000_RXCSUM, 1, 0x7ff, 0},
    {E1000_MTA, 128, ALL, 0},
    {E1000_RA, 2 * E1000_ADDRESSES, ALL, 0},
    {E1000_VFTA, 128, ALL, 0},
    {E1000_WUC, E1000_REGISTERS - E1000_WUC, ALL, 0},
};

enum { ROWS = sizeof(rows) / sizeof(rows[0]) };

static void wake(const struct e1000 *nic)
{
    nic->wires.wake(nic->wires.context);
}

// The size of the packet buffer outlasts a reset: drivers set it just before one.
static void reset(struct e1000 *nic)
{
    uint32_t *registers = nic->registers, buffer_kib = registers[E1000_PBA];
    for (const struct row *row = rows; row < rows + ROWS; row++) {
        for (unsigned i = 0; i < row->count; i++)
            registers[row->first + i] = row->initial;
    }
    if (buffer_kib != 0)
        registers[E1000_PBA] = buffer_kib;
    memcpy(&registers[E1000_RA], nic->eeprom.words, CARD_MAC_BYTES);
    registers[E1000_RA + 1] |= RAH_VALID;
    memset(nic->contexts, 0, sizeof(nic->contexts));
    nic->segments_sent = 0;
    e1000_eeprom_write_pins(&nic->eeprom, 0);
}

// --- reading -------------------------------------------------------------------------------------

static bool is_statistic(unsigned index)
{
    return index >= E1000_STATISTICS && index < E1000_STATISTICS_END;
}

static bool is_wide_statistic(unsigned index)
{
    return index == E1000_GORC || index == E1000_GOTC || index == E1000_TOR || index == E1000_TOT;
}

// Reading clears it; one of 64 bits is cleared with its upper half.
static uint32_t take_statistic(struct e1000 *nic, unsigned index)
{
    uint32_t value = nic->registers[index];
    if (!is_wide_statistic(index))
        nic->registers[index] = 0;
    if (is_wide_statistic(index - 1))
        nic->registers[index - 1] = 0;
    return value;
}

static uint32_t read_register(struct e1000 *nic, unsigned index)
{
    enum { FULL_DUPLEX_1000 = 0x81 };
    uint32_t value = index < E1000_REGISTERS ? nic->registers[index] : 0;
    switch (index) {
    case E1000_STATUS:
        return FULL_DUPLEX_1000 | (nic->is_link_down ? 0 : E1000_STATUS_LU);
    case E1000_EECD:
        return e1000_eeprom_read_pins(&nic->eeprom);
    case E1000_ICR:
        nic->registers[E1000_ICR] = 0;
        e1000_raise(nic, 0);
        return value;
    case E1000_ICS:
        return nic->registers[E1000_ICR];
    case E1000_PBA: // transmission gets the rest
        return value | (value < BUFFER_KIB ? BUFFER_KIB - value : 0) << 16;
    default:
        return is_statistic(index) ? take_statistic(nic, index) : value;
    }
}

// --- writing -------------------------------------------------------------------------------------

static void store(struct e1000 *nic, unsigned index, uint32_t value)
{
    if (index >= E1000_RA && index < E1000_RA + 2 * E1000_ADDRESSES && index % 2 == 1)
        value &= RAH_BITS;
    for (const struct row *row = rows; row < rows + ROWS && !is_statistic(index); row++) {
        if (index >= row->first && index - row->first < row->count) {
            nic->registers[index] = value & row->mask;
            return;
        }
    }
}

static void write_control(struct e1000 *nic, uint32_t value)
{
    store(nic, E1000_CTRL, value);
    if ((value & CTRL_PHY_RST) != 0) {
        e1000_phy_reset(&nic->phy);
        nic->owes_link_change = true;
    }
    if ((value & E1000_CTRL_RST) != 0)
        reset(nic);
}

// Returns the interrupt causes that the write sets.
static uint32_t change(struct e1000 *nic, unsigned index, uint32_t value)
{
    enum { MDIC_INTERRUPTS = 1 << 29 };
    uint32_t *registers = nic->registers;
    switch (index) {
    case E1000_CTRL:
        write_control(nic, value);
        return 0;
    case E1000_EECD:
        e1000_eeprom_write_pins(&nic->eeprom, value);
        return 0;
    case E1000_EERD:
        registers[index] = e1000_eeprom_read_word(&nic->eeprom, value);
        return 0;
    case E1000_MDIC:
        registers[index] =
            e1000_phy_access(&nic->phy, value, !nic->is_link_down, &nic->owes_link_change);
        return (value & MDIC_INTERRUPTS) != 0 ? E1000_MDAC : 0;
    case E1000_ICS:
        return value;
    case E1000_ICR:
        registers[index] &= ~value;
        return 0;
    case E1000_IMS:
        store(nic, index, registers[index] | value);
        return 0;
    case E1000_IMC:
        registers[E1000_IMS] &= ~value;
        return 0;
    case E1000_TX + E1000_HEAD:
        nic->segments_sent = 0;
        store(nic, index, value);
        return 0;
    default:
        store(nic, index, value);
        return 0;
    }
}

// A real link comes up seconds after its restart, when the driver is ready for the interrupt. This
// one is up at once, so the interrupt is held back until the driver unmasks it.
static uint32_t take_link_change(struct e1000 *nic)
{
    if (!nic->owes_link_change || !e1000_has(nic, E1000_IMS, E1000_LSC))
        return 0;
    nic->owes_link_change = false;
    return E1000_LSC;
}

static void write_register(struct e1000 *nic, unsigned index, uint32_t value)
{
    uint32_t causes = change(nic, index, value);
    e1000_raise(nic, causes | take_link_change(nic));
    if (index == E1000_TX + E1000_TAIL || index == E1000_TCTL)
        e1000_transmit(nic);
    if (nic->is_frame_waiting &&
        (index == E1000_RX + E1000_TAIL || index == E1000_RCTL || index == E1000_CTRL)) {
        nic->is_frame_waiting = false;
        wake(nic);
    }
}

// --- the bus -------------------------------------------------------------------------------------

static void on_memory_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    uint32_t value = 0;
    for (unsigned i = 0; i < size; i++, offset++) {
        if (i == 0 || offset % 4 == 0)
            value = read_register(context, offset / 4);
        bytes[i] = (uint8_t)(value >> 8 * (offset % 4));
    }
}

// The chip has no partial writes.
static void on_memory_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    uint32_t value;
    for (unsigned at = 0; offset % 4 == 0 && at + sizeof(value) <= size; at += sizeof(value)) {
        memcpy(&value, bytes + at, sizeof(value));
        write_register(context, (offset + at) / 4, value);
    }
}

static void on_io_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    struct e1000 *nic = context;
    memset(bytes, 0, size);
    if (offset == IO_ADDRESS && size == sizeof(nic->io_address))
        memcpy(bytes, &nic->io_address, size);
    else if (offset >= IO_DATA && offset + size <= IO_DATA + 4)
        on_memory_read(nic, (nic->io_address & (MEMORY_BYTES - 4)) + offset - IO_DATA, bytes, size);
}

static void on_io_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    struct e1000 *nic = context;
    if (offset == IO_ADDRESS && size == sizeof(nic->io_address))
        memcpy(&nic->io_address, bytes, size);
    else if (offset == IO_DATA)
        on_memory_write(nic, nic->io_address & (MEMORY_BYTES - 4), bytes, size);
}

// It may have become a bus master.
static void on_configured(void *context)
{
    wake(context);
}

void e1000_init(struct e1000 *nic, const uint8_t mac[CARD_MAC_BYTES], struct pci *bus,
                unsigned slot, const struct guest_memory *memory, const struct e1000_wires *wires)
{
    // A PRO/1000 MT Desktop Adapter.
    static const struct pci_identity identity = {0x8086, 0x100e, 0x8086, 0x001e, CARD_PCI_CLASS, 2};
    nic->bus = bus;
    nic->memory = memory;
    nic->wires = *wires;
    nic->pci = (struct pci_device){.memory_bytes = MEMORY_BYTES,
                                   .context = nic,
                                   .read = on_memory_read,
                                   .write = on_memory_write,
                                   .configured = on_configured};
    pci_add_in_slot(bus, &nic->pci, &identity, slot);
    pci_add_bar(bus, &nic->pci, 1,
                &(struct pci_bar){
                    .bytes = IO_BYTES, .is_io = true, .read = on_io_read, .write = on_io_write});
    pci_add_pin(&nic->pci, 1);
    nic->pci.writable[PCI_CACHE_LINE_SIZE] = nic->pci.writable[PCI_LATENCY_TIMER] = 0xff;
    e1000_eeprom_init(&nic->eeprom, mac, &identity);
    e1000_phy_reset(&nic->phy);
    reset(nic);
}

void e1000_deinit(struct e1000 *nic)
{
    pci_remove(nic->bus, &nic->pci);
}

void e1000_set_link(struct e1000 *nic, bool is_up)
{
    if (nic->is_link_down != is_up)
        return;
    nic->is_link_down = !is_up;
    e1000_raise(nic, E1000_LSC);
    wake(nic);
}

void e1000_state(struct e1000 *nic, struct device_state *state)
{
    bool was_link_down = nic->is_link_down;
    pci_device_state(&nic->pci, state);
    for (const struct row *row = rows; row < rows + ROWS; row++) {
        for (unsigned i = row->first; i < row->first + row->count; i++) {
            device_state_u32(state, &nic->registers[i]);
            nic->registers[i] &= row->mask;
        }
    }
    for (unsigned i = 0; i < 2; i++) {
        device_state_u64(state, &nic->contexts[i].address);
        device_state_u32(state, &nic->contexts[i].lower);
        device_state_u32(state, &nic->contexts[i].upper);
    }
    device_state_u32(state, &nic->segments_sent);
    device_state_u32(state, &nic->io_address);
    device_state_flag(state, &nic->owes_link_change);
    device_state_flag(state, &was_link_down);
    e1000_chips_state(&nic->eeprom, &nic->phy, state);
    if (state->loads)
        e1000_raise(nic, was_link_down != nic->is_link_down ? E1000_LSC : 0);
}
