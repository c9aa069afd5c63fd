// SPDX-License-Identifier: Apache-2.0
// The bridges of a plan's test on this host. They have no uplink and no address, and the host
// neither answers nor routes what a guest sends on them.
#pragma once

#include <net/if.h>
#include <stdbool.h>

struct text;

// Creates the plan's bridge with that number, below 10000, unless it exists.
bool isolation_add_bridge(const char *plan, unsigned number, char name[IF_NAMESIZE],
                          struct text *why);
bool isolation_remove_bridges(const char *plan, struct text *why);
