// SPDX-License-Identifier: Apache-2.0
// What `--net auto` means: a connected bridge of this host (bridge_list_connected) that every other
// host that answers has too, or else NAT. It changes no network device. The VM keeps the choice.
#pragma once

#include <stdbool.h>

struct card_options;
struct text;

#define AUTO_NETWORK "auto"

// Whether the NIC asks for it. A tap device of that name, which earlier releases took, comes first.
bool auto_network_is_wanted(const struct card_options *card);
// Puts the NIC on that network, and `sentence` says which and why. False if several bridges fit.
bool auto_network_choose(struct card_options *card, struct text *sentence);
