// SPDX-License-Identifier: Apache-2.0
// Who can tell whether a node still has an export for a disk that it is recorded to own (rule 80).
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct volume;

struct claim_witness {
    // True only if, at some time after the call began, the node was out of the cluster or had no
    // export of that inode, served or waiting for a worker. May wait for about a second.
    bool (*has_ended)(void *context, uint32_t node_id, uint64_t inode);
    void *context;
};

// That of a started volume, to be read or set. Without `has_ended`, no ownership ends by itself.
struct claim_witness *inode_table_claim_witness(struct volume *volume);
