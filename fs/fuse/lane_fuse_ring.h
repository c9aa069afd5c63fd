// SPDX-License-Identifier: Apache-2.0
// Direct reads and writes between the caller's pages and the LUN, on a queue's thread (rule 64).
#pragma once

#include <stdbool.h>

struct fuse_server;
struct lane_counters;
struct lun_meter;
struct ring_entry;

// Starts the transfer of a zero-copy request. False: nothing was done.
bool lane_ring_begin(struct fuse_server *server, struct ring_entry *entry);
// The transfer has ended with `result`. False: the request is not answered, and the usual handlers
// must repeat it. They also report its error.
bool lane_ring_end(struct fuse_server *server, struct ring_entry *entry, int result,
                   struct lane_counters *counters, struct lun_meter *meter);
