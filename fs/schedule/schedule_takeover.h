// SPDX-License-Identifier: Apache-2.0
// Releases up to 0.4.0 keep a VM's schedule on its volume, and look for it nowhere else. It stays
// there, where both releases run it under one lock, until no member of that volume has 0.4.0. It
// also keeps running there while the store does not take it.
#pragma once

#include "fs/schedule/schedule_store.h"

// Whether a loaded schedule belongs in the store, and is not there.
bool schedule_awaits_takeover(const struct schedule *schedule);
// Moves one that is locked and loaded, with its list of snapshots. It can be repeated after a kill.
// False if it stays where it is, unchanged: the store is out of reach or full, or has that of
// another directory with the VM's ID. Otherwise `why` says if the old record was not removed.
bool schedule_take_over(struct schedule *schedule, struct text *why);
