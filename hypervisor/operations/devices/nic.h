// SPDX-License-Identifier: Apache-2.0
// New NICs, and changes to one that a VM has, also while it runs. `nic` is as for vm_find_card.
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

// A locally administered one.
bool nic_choose_mac(uint8_t mac[CARD_MAC_BYTES], struct text *why);
// vm_nic_parse, which also chooses the network for "auto", and a MAC address if none is given.
bool nic_parse_new(struct card_options *card, char *value, const struct remarks *remarks,
                   struct text *why);
// For a NIC that is added to `machine`. Windows, which is known by its Hyper-V enlightenments, gets
// the model of its first NIC, or else one that it has a driver for from the start.
void nic_suit(const struct machine_options *machine, struct card_options *card);
// Gives it the latter, unless its model is chosen.
void nic_suit_windows(const struct hardware *hardware, struct card_options *card);

// `network` is as for vm_nic_parse_network, or "auto".
bool nic_connect(struct vm *vm, const char *nic, const char *network, const struct remarks *remarks,
                 struct text *why);
bool nic_set_cable(struct vm *vm, const char *nic, bool is_up, struct text *why);
// For a NIC that the running VM has just got: what is wrong with its bridge on that host.
void nic_warn_of_bridge(const struct vm *vm, const struct card_options *card,
                        const struct remarks *remarks);
