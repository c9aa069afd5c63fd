// SPDX-License-Identifier: Apache-2.0
// Who can tell whether a node still has an export for a disk that it is recorded to own (rule 80).
#pragma once

#include <stdint.h>

struct volume;

enum claim_finding {
    CLAIM_STANDS,    // or nobody can tell
    CLAIM_ENDED,     // the node has no export of the inode, served or waiting for a worker
    CLAIM_OF_ABSENT, // the node is no member, and corosync does not see it
};

struct claim_witness {
    // As of some time after the call began. May wait for about a second.
    enum claim_finding (*ask)(void *context, uint32_t node_id, uint64_t inode);
    void *context;
};

// That of a started volume, to be read or set. Without `ask`, no ownership ends by itself.
struct claim_witness *inode_table_claim_witness(struct volume *volume);
