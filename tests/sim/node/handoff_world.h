// SPDX-License-Identifier: Apache-2.0
// Three nodes on one simulated LUN, for histories that measure what it costs to pass locks between
// them. Operations are made as the kernel makes them, and must succeed.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/node/ring2_node.h"

struct open_file;

enum { HANDOFF_NODES = 3 };

#define HANDOFF_MS UINT64_C(1000000)

struct handoff_world {
    struct world world;
    struct sim_disk *disk;
    struct ring2_node nodes[HANDOFF_NODES];
    uint64_t directory; // all files are in it, named by a number
};

// Of all nodes together, since the mount.
struct handoff_costs {
    uint64_t ns, reads, writes, flushes, commits, messages;
};

// The LUN has a volatile cache, and takes between half of `latency_ns` and all of it for a request.
struct handoff_world *handoff_world_new(uint64_t seed, uint64_t latency_ns, bool takes_fua);
// Unmounts. False if a node has logged an error, or fsck finds something.
bool handoff_world_free(struct handoff_world *w);

struct handoff_costs handoff_costs_now(const struct handoff_world *w);
struct handoff_costs handoff_costs_since(const struct handoff_world *w, struct handoff_costs then);

// From a coroutine of ring2_run.
void handoff_sleep(struct handoff_world *w, uint64_t ns);
// Looks the name up first. The file stays open.
struct open_file *handoff_create(struct handoff_world *w, unsigned node, unsigned name);
struct open_file *handoff_open(struct handoff_world *w, unsigned node, unsigned name, int flags);
void handoff_close(struct handoff_world *w, unsigned node, struct open_file *file);
// The file's inode number.
uint64_t handoff_stat(struct handoff_world *w, unsigned node, unsigned name);
void handoff_unlink(struct handoff_world *w, unsigned node, unsigned name);
