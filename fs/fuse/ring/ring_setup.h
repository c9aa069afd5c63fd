// SPDX-License-Identifier: Apache-2.0
// What FUSE over io_uring needs and the sandboxed worker may not do. The kernel has one queue for
// each possible CPU, and sends no request until all of them are served.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/ublk/ublk_ring.h"
#include "fs/fuse/ring/ring_abi.h"

struct text;

enum {
    RING_PAYLOAD_BYTES = 1 << 20, // the kernel derives it from max_write
    RING_ENTRY_COUNT = 4000,      // of one queue; each has a buffer, and a pool is below 4 GiB
};

struct ring_parts {
    struct ublk_spare_ring ring; // restricted as rule 62 demands
    int pipe[2];                 // holds one payload; does not block
};

struct ring_set {
    uint32_t count;
    struct ring_parts queues[];
};

// Before the sandbox. The caller frees the set; its descriptors last as long as the process.
// NULL: `why` says what the host lacks.
struct ring_set *ring_set_make(struct text *why);

// Creates the kernel's queues, after INIT was answered. Needs CAP_SYS_ADMIN. 0 or -errno.
int ring_add_queues(int channel);

// Runs one command on a ring that has nothing else in flight, and returns its result.
int ring_run_command(struct io_uring *uring, int channel, enum ring_operation operation,
                     const struct ring_command *command);
