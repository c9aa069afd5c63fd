// SPDX-License-Identifier: Apache-2.0
// How the hosts of a test keep in step without a network: each writes its own seat on the LUN, and
// reads those of the others. Every wait has a time limit, after which the test is aborted.
#pragma once

#include "fs/qualify/trial.h"

// Whether the block is an intact seat.
bool board_is_seat(const struct seat_disk *block);
// Writes this host's seat: 0 or -errno.
int board_publish(struct trial *trial, const struct subject_path *path);
// Updates trial->hosts. Returns a bit for each host whose seat was read intact.
uint32_t board_refresh(struct trial *trial, const struct subject_path *path);

// Brings `value` to the next step, and returns when all hosts have reached it. False: aborted.
bool board_step(struct trial *trial, uint64_t value);
// The same over one path. Returns a bit for each host that had provably not reached the step when
// this host's write had been acknowledged.
uint32_t board_step_over(struct trial *trial, const struct subject_path *path);
// What a host has brought to the last step.
uint64_t board_value(const struct trial *trial, unsigned rank);
// Steps that return the largest value, and whether all hosts have brought the same.
uint64_t board_max(struct trial *trial, uint64_t value);
bool board_agrees(struct trial *trial, uint64_t value);
// A step that tells whether no host has failed the running check.
bool board_is_well(struct trial *trial);
// A step that tells whether a check has another round: while all is well, one for each path of any
// host, and more until its time is over.
bool board_repeats(struct trial *trial, unsigned round);
// Waits, without a write, until that host has reached the next step.
void board_await(struct trial *trial, unsigned rank);
