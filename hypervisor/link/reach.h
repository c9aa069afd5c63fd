// SPDX-License-Identifier: Apache-2.0
// Whether this host is cut off from the cluster, sooner than corosync can tell. Each other member
// gets a TCP connection to the port of link.h on each link; a refusal is an answer too. It is only
// a hint, on which no safety may rest.
#pragma once

#include <netinet/in.h>

#include "hypervisor/link/nodes.h"

struct reach {
    unsigned count, own;
    struct sockaddr_in6 addresses[NODES_MAX][NODE_LINKS_MAX]; // or of IPv4; no family: not found
    uint64_t members;                                         // a bit for each index
};

// Looks the addresses up now, because no name server may answer when they are needed.
void reach_init(struct reach *reach, const struct nodes *nodes);
// Right after a failure, while corosync still lists the members from before it.
void reach_recall_members(struct reach *reach);
// Whether the members that do not answer in time are more than half of all nodes. They can then
// fence this host.
bool reach_is_cut_off(const struct reach *reach, unsigned limit_ms);
