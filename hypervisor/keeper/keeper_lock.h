// SPDX-License-Identifier: Apache-2.0
// Keeps the VM's lock while its guest runs (rule 111). A daemon that rejoins takes the lock again,
// unless another host has held it in between. So a child checks it after each such event, and takes
// a new one, until it succeeds. The supervisor never waits for that child.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct keeper;

struct keeper_lock {
    pid_t taker;          // 0: no child is at work
    struct event *answer; // of that child
    int examined;         // the descriptor that it checks
    uint64_t daemons;     // mount_health_stamp at the last check
    bool is_due;
    unsigned misses, rest_s; // checks that have failed in a row; until the next one
};

// Begins a check now, or as soon as no migration is under way.
void keeper_lock_check(struct keeper *keeper);
// Once a second.
void keeper_lock_tick(struct keeper *keeper);
void keeper_lock_end(struct keeper *keeper);
