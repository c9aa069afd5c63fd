// SPDX-License-Identifier: Apache-2.0
// Drills: directed failures at the end of a run, when all nodes are mounted and idle. Random faults
// almost never hit these moments.
//
//   fsync       an overwrite in place is synced, and the LUN loses power at once
//   superblock  each copy is durable before the next one is written, and all are before the answer
//   fence       no fence by lease ends while the victim's last write could still land
//   power cut   with reservations, all nodes mount within 20 s although an I/O may take an hour
//
// With --drills every seed has one, on a cluster that is made to suit it. Otherwise one seed in 16
// has one, if its cluster happens to suit it.
#pragma once

#include "tests/sim/cluster/ring3.h"

// Before the LUN is made: sets the times and the means of fencing, with --drills.
void ring3_drills_plan(struct ring3 *ring3);
// Outside of coroutines. False if the run has failed; otherwise all nodes are mounted again.
bool ring3_drills_run(struct ring3 *ring3);
