// SPDX-License-Identifier: Apache-2.0
// The waits in a lock table, for the report of who waits for whom. Core only.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/lock_name.h"
#include "fs/volume/request_wait.h"

struct coroutine;
struct lock_table;

struct lock_wait {
    struct lock_name name;
    struct wait_mark *mark;
    // An operation of this node and its name. Both NULL: another node waits for this one.
    const struct coroutine *coroutine;
    const char *waiter;
    unsigned holder_count;   // on this node
    const char *last_holder; // the name of the operation that took it last
    bool is_requested;       // from the cluster, with no answer yet
    bool is_demoting, is_recalling;
};

// Leaves out the locks of open files, for which a deleted file may wait for days. Its cost depends
// on the recent waits, not on the number of locks. The visitor must not wait or change a lock.
void lock_table_visit_waits(struct lock_table *table,
                            void (*visit)(void *context, const struct lock_wait *wait),
                            void *context);
