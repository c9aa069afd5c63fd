// SPDX-License-Identifier: Apache-2.0
// Which nodes of the list (hypervisor/link/nodes.h) corosync on this host is
// connected with.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct members {
    uint64_t online; // a bit for each index of the node list
    bool is_quorate, is_two_node;
};

// Without corosync no node is online.
void members_read(struct members *members);
// How many more may be lost without the loss of quorum. 0 if corosync does not say.
unsigned members_count_spare_votes(void);
