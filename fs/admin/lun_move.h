// SPDX-License-Identifier: Apache-2.0
// A LUN leaves the volume, and another one takes its place, while nodes work (rule 44;
// docs/internals/volumes.md has the timelines). One node leads:
//
//   n1  superblock: data moves ─► all beats tell of the new LUN: all note what they write
//       ─► all of it copied ─► frozen ─► superblock: exchanged ─► all beats tell ─► thawed
//   n2     notes, copies (lun_copier.h) ············ all copied ─┘    └► reads over there ─┘
//
// On the core's thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/admin/volume_luns.h"

struct text;

// The LUN with the id `lun_id` leaves; `onto_id`, which the superblock names for that, takes its
// place. 0; -EAGAIN: the node in `laggard` does not have that one, or cannot write to it;
// -ECANCELED; -ESTALE; other errors. Then the volume stands where it stood. Waits for as long as it
// takes.
int lun_move(struct volume *volume, uint64_t lun_id, uint64_t onto_id,
             struct lun_move_progress *progress, struct volume_laggard *laggard, struct text *why);

// After the superblock has forgotten a LUN: until no node has it open, or some seconds have gone.
void lun_move_wait_until_closed(struct volume *volume, uint64_t lun_id);

// Part of the recovery of a node that died, before what it held is free: when it had just exchanged
// LUNs, all members are to know. Waits for their beats.
int lun_move_agree(struct volume *volume);
// For a member whose volume has not started, before it waits for a recovery, which may wait for it.
// 0; an error, and the volume has failed if its LUNs have changed since it opened them. Waits.
int lun_move_check_joiner(struct volume *volume);
