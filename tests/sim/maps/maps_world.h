// SPDX-License-Identifier: Apache-2.0
// What the parts of a history share (maps_history.h).
#pragma once

#include "tests/sim/maps/maps_history.h"
#include "tests/sim/node/ring2_node.h"

struct open_file;

enum { MAPS_FILES = 6 };

struct maps_file {
    char name[8];
    uint64_t inode;   // 0: it does not exist
    uint32_t *stamps; // of each block: the number of its last write; 0: zeros
    // It stays open between operations, as a VM's disk does, so that its debts wait.
    struct volume *volume;
    struct open_file *open;
    bool is_busy;   // a client has it
    bool is_synced; // since its last change
};

struct maps_world {
    struct world world;
    struct random random;
    struct sim_disk *lun;
    struct ring2_node nodes[RING2_NODES_AT_ONCE];
    unsigned node_count;
    FILE *trace;
    char *failure;
    struct maps_tally tally;
    struct maps_file files[MAPS_FILES];
    uint64_t block_count; // of each
    uint32_t stamp;
    unsigned steps_left, client_count, cuts_left;
    struct wait_queue ended;
};

void maps_fail(struct maps_world *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

static inline uint64_t maps_draw(struct maps_world *w, uint64_t bound)
{
    return random_below(&w->random, bound);
}

// All of these run in a coroutine.
void maps_verify(struct maps_world *w, struct ring2_node *node, const struct maps_file *file);
// Makes the first file, of about `extent_count` extents, and sets `block_count`.
void maps_make_first(struct maps_world *w, uint64_t extent_count);
// One operation on files that no other client has.
void maps_step(struct maps_world *w);
void maps_close(struct maps_world *w, struct maps_file *file);
void maps_delete(struct maps_world *w, struct maps_file *file);
