// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/net/e1000_chips.h"

#include <linux/mii.h>
#include <string.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/pci/pci.h"

// --- EEPROM --------------------------------------------------------------------------------------

enum { CLOCK = 1, SELECT = 2, INPUT = 4, OUTPUT = 8, FLASH = 0x30, REQUEST = 0x40, GRANT = 0x80 };
enum { PRESENT = 0x100, COMMAND_COMPLETE = 1 << 8, READ_COMMAND = 6, ADDRESS_BITS = 6 };

void e1000_eeprom_init(struct e1000_eeprom *eeprom, const uint8_t mac[6],
                       const struct pci_identity *identity)
{
    enum { CHECKSUM = 0xbaba, LAST = E1000_EEPROM_WORDS - 1 };
    *eeprom = (struct e1000_eeprom){
        .words = {[0x04] = 0xffff, // default LED modes
                  [0x0a] = 0x4403, // valid; load the IDs that follow
                  [0x0b] = identity->subsystem,
                  [0x0c] = identity->subsystem_vendor,
                  [0x0d] = identity->device,
                  [0x0e] = identity->vendor,
                  [0x0f] = 0x3000, // advertise flow control in both directions
                  [LAST] = CHECKSUM},
    };
    memcpy(eeprom->words, mac, 6);
    for (unsigned i = 0; i < LAST; i++)
        eeprom->words[LAST] -= eeprom->words[i];
}

uint32_t e1000_eeprom_read_pins(const struct e1000_eeprom *eeprom)
{
    return eeprom->pins | PRESENT | ((eeprom->pins & REQUEST) != 0 ? GRANT : 0) |
           (eeprom->output ? OUTPUT : 0);
}

// A read gives a 0 with the last bit of its address, and then one word after the other.
static void shift(struct e1000_eeprom *eeprom, bool input)
{
    if (eeprom->command < COMMAND_COMPLETE) {
        eeprom->command = (uint16_t)(eeprom->command << 1 | input);
        eeprom->bit = (uint16_t)(eeprom->command % E1000_EEPROM_WORDS * 16);
        eeprom->output = eeprom->command >> ADDRESS_BITS != READ_COMMAND;
    } else if (eeprom->command >> ADDRESS_BITS == READ_COMMAND) {
        uint16_t word = eeprom->words[eeprom->bit / 16 % E1000_EEPROM_WORDS];
        eeprom->output = (word >> (15 - eeprom->bit % 16) & 1) != 0;
        eeprom->bit++;
    }
}

void e1000_eeprom_write_pins(struct e1000_eeprom *eeprom, uint32_t value)
{
    if ((value & SELECT) == 0) {
        eeprom->command = 0;
        eeprom->output = true;
    } else if ((value & ~(uint32_t)eeprom->pins & CLOCK) != 0) {
        shift(eeprom, (value & INPUT) != 0);
    }
    eeprom->pins = value & (CLOCK | SELECT | INPUT | FLASH | REQUEST);
}

uint32_t e1000_eeprom_read_word(const struct e1000_eeprom *eeprom, uint32_t request)
{
    enum { START = 1, DONE = 1 << 4, ADDRESS = 0xff00 };
    uint32_t word = eeprom->words[(request >> 8) % E1000_EEPROM_WORDS];
    return (request & ADDRESS) | ((request & START) != 0 ? word << 16 | DONE : 0);
}

// --- PHY -----------------------------------------------------------------------------------------

enum { SPECIFIC_CONTROL = 16, SPECIFIC_STATUS = 17, EXTENDED_CONTROL = 20, PAGE = 29, PAGED = 30 };

static const struct {
    uint16_t initial, with_link;
    bool is_writable;
} phy_registers[E1000_PHY_REGISTERS] = {
    [MII_BMCR] = {BMCR_ANENABLE | BMCR_FULLDPLX | BMCR_SPEED1000, 0, true},
    [MII_BMSR] = {0x7949, BMSR_LSTATUS | BMSR_ANEGCOMPLETE, false},
    [MII_PHYSID1] = {0x0141, 0, false},
    [MII_PHYSID2] = {0x0c20, 0, false},
    [MII_ADVERTISE] = {ADVERTISE_ALL | ADVERTISE_CSMA, 0, true},
    [MII_LPA] = {0, LPA_LPACK | ADVERTISE_ALL | ADVERTISE_CSMA, false},
    [MII_EXPANSION] = {EXPANSION_ENABLENPAGE, EXPANSION_NWAY, false},
    [MII_CTRL1000] = {ADVERTISE_1000FULL, 0, true},
    [MII_STAT1000] = {0, LPA_1000LOCALRXOK | LPA_1000REMRXOK | LPA_1000FULL, false},
    [MII_ESTATUS] = {ESTATUS_1000_TFULL | ESTATUS_1000_THALF, 0, false},
    [SPECIFIC_CONTROL] = {0x0360, 0, true},
    [SPECIFIC_STATUS] = {0, 0xac00, false}, // 1000 Mbit/s, full duplex, resolved, link
    [EXTENDED_CONTROL] = {0x0d60, 0, true},
    [PAGE] = {0, 0, true},
    [PAGED] = {0, 0, true},
};

void e1000_phy_reset(struct e1000_phy *phy)
{
    for (unsigned i = 0; i < E1000_PHY_REGISTERS; i++)
        phy->registers[i] = phy_registers[i].initial;
}

uint32_t e1000_phy_access(struct e1000_phy *phy, uint32_t request, bool is_link_up,
                          bool *renegotiates)
{
    enum { PHY_ADDRESS = 1, WRITE = 1, READ = 2, READY = 1 << 28, ERROR = 1 << 30 };
    const uint16_t restarts = BMCR_RESET | BMCR_ANRESTART; // both clear themselves
    unsigned index = request >> 16 & 31, operation = request >> 26 & 3;
    uint32_t answer = (request & ~(uint32_t)ERROR) | READY;
    if ((request >> 21 & 31) != PHY_ADDRESS || (operation != WRITE && operation != READ))
        return answer | ERROR;
    if (operation == READ)
        return (answer & ~(uint32_t)UINT16_MAX) | phy->registers[index] |
               (is_link_up ? phy_registers[index].with_link : 0);
    if (phy_registers[index].is_writable)
        phy->registers[index] = (uint16_t)request;
    *renegotiates |= (phy->registers[MII_BMCR] & restarts) != 0;
    phy->registers[MII_BMCR] &= (uint16_t)~restarts;
    return answer;
}

bool e1000_phy_loops_back(const struct e1000_phy *phy)
{
    return (phy->registers[MII_BMCR] & BMCR_LOOPBACK) != 0;
}

void e1000_chips_state(struct e1000_eeprom *eeprom, struct e1000_phy *phy,
                       struct device_state *state)
{
    device_state_u8(state, &eeprom->pins);
    device_state_u16(state, &eeprom->command);
    device_state_u16(state, &eeprom->bit);
    device_state_flag(state, &eeprom->output);
    for (unsigned i = 0; i < E1000_PHY_REGISTERS; i++)
        device_state_u16(state, &phy->registers[i]);
}
