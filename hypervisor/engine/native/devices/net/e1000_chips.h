// SPDX-License-Identifier: Apache-2.0
// The two chips beside an 82540EM: a write-protected Microwire EEPROM of 64 words, and a Marvell
// 88E1011 PHY whose partner always negotiates 1000 Mbit/s full duplex. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct device_state;
struct pci_identity;

enum { E1000_EEPROM_WORDS = 64, E1000_PHY_REGISTERS = 32 };

struct e1000_eeprom {
    uint16_t words[E1000_EEPROM_WORDS];
    uint8_t pins;     // as the driver has set them in EECD
    uint16_t command; // shifted in so far, from its start bit on
    uint16_t bit;     // of `words`: the next to be shifted out
    bool output;
};

struct e1000_phy {
    uint16_t registers[E1000_PHY_REGISTERS];
};

void e1000_eeprom_init(struct e1000_eeprom *eeprom, const uint8_t mac[6],
                       const struct pci_identity *identity);
// The register EECD.
uint32_t e1000_eeprom_read_pins(const struct e1000_eeprom *eeprom);
void e1000_eeprom_write_pins(struct e1000_eeprom *eeprom, uint32_t value);
// What EERD reads after `request` was written to it.
uint32_t e1000_eeprom_read_word(const struct e1000_eeprom *eeprom, uint32_t request);

void e1000_phy_reset(struct e1000_phy *phy);
// What MDIC reads after `request` was written to it. Sets `*renegotiates` if the link restarts.
uint32_t e1000_phy_access(struct e1000_phy *phy, uint32_t request, bool is_link_up,
                          bool *renegotiates);
bool e1000_phy_loops_back(const struct e1000_phy *phy);

void e1000_chips_state(struct e1000_eeprom *eeprom, struct e1000_phy *phy,
                       struct device_state *state);
