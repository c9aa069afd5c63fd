// SPDX-License-Identifier: Apache-2.0
// Writes to ports and device memory that a test has the mock's guest make, as a driver would. The
// test puts them into the guest's memory through its memfd, and may keep its own data in the rest
// of ERRANDS_BYTES, which count as written by the guest.
#pragma once

#include <linux/kvm.h>
#include <stdbool.h>
#include <stdint.h>

enum {
    ERRANDS_AT = 14 << 20,
    ERRANDS_BYTES = 256 << 10,
    ERRANDS_MAGIC = 0xe44a,
    ERRANDS_MAX = 100
};

struct errands {
    uint64_t magic, asked_count, done_count;
    struct errand {
        uint64_t address, bytes, value; // an address below 64 KiB is a port
    } ring[ERRANDS_MAX];
};

// Puts the next one into `run` as an exit. False: there is none.
bool errands_step(struct kvm_run *run);
