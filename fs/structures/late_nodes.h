// SPDX-License-Identifier: Apache-2.0
// A change of a file's map may free a tree node in any allocation group. If a guest waits for that
// change and the group's lock is late, the node becomes a past block of the file (rule 137).
//
//   freed at once ── needs a group ─► a brief wait ── late ─► deferred ── no room ─► a long wait
//
// For transaction.c and inode.c. Others only set `inode`.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/allocator/allocator.h"

struct inode;
struct journal_handle;
struct transaction;

enum { LATE_NODES_MAX = 6 };

struct late_nodes {
    struct inode *inode; // the regular file whose nodes may be deferred; NULL: none
    enum { LATE_NODES_FREED, LATE_NODES_DEFERRED, LATE_NODES_AWAITED } phase;
    struct allocator_patience patience;
    uint64_t blocks[LATE_NODES_MAX]; // deferred by the open handle
    unsigned count;
};

// In place of allocator_free_node, with its results.
int late_nodes_free(struct late_nodes *late, struct allocator_reservation *space,
                    struct journal_handle *handle, uint64_t block);
// After the change, in its handle: enters the deferred nodes in the file's tree. Results as of
// extent_map_insert. Waits.
int late_nodes_record(struct transaction *t);
// The transaction `t` has failed with `result`. True: it is `fresh` again, but in the next phase.
bool late_nodes_retry(struct transaction *t, const struct transaction *fresh, int result);
