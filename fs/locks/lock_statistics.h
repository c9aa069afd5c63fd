// SPDX-License-Identifier: Apache-2.0
// What a lock table has counted since it was made. Metadata thread only.
//
// A wait is an acquisition that had to sleep, for another node or for a holder on this one. Waits
// for the types that are held long are left out: a deleted file may stay open for days.
#pragma once

#include "base/histogram.h"
#include "fs/locks/lock_types.h"

struct lock_table;

struct lock_statistics {
    uint64_t acquisitions;
    uint64_t waiting;       // operations that sleep now
    struct histogram waits; // that have ended
    struct lock_type_statistics {
        uint64_t held; // locks that the cluster has granted to this node, in use or cached
        uint64_t waits, wait_ns;
    } types[LOCK_TYPE_COUNT];
};

const struct lock_statistics *lock_table_statistics(const struct lock_table *table);
