// SPDX-License-Identifier: Apache-2.0
// What has happened to this node's mount since its worker started. Metadata thread only.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct solo;
struct volume;

// Zeroed: nothing has happened.
struct node_statistics {
    // A suspension is a time without I/O after the mount has run: the lease has lapsed, or I/O is
    // paused for a recovery (rule 56). Its ends are as exact as the calls of
    // node_statistics_observe.
    uint64_t suspensions, suspended_ns;
    uint64_t fences;     // of other nodes, by this one
    uint64_t recoveries; // journals of failed nodes that this one has replayed
    bool is_suspended, has_run;
    uint64_t observed_ns;
};

// Looks at the volume's lease check. To be called periodically, and before the figures are read.
void node_statistics_observe(struct node_statistics *statistics, const struct volume *volume);

struct node_statistics *cluster_statistics(struct cluster *cluster);
struct node_statistics *solo_statistics(struct solo *solo);
