// SPDX-License-Identifier: Apache-2.0
// The primary's mover after the pre-copy: it sends a checkpoint for each epoch, and tells the VM
// process when the standby has it.
//
//   "changes" ... "epoch" ─►        the state counts as pages behind the memory, so that only those
//                         ◄─ "safe"     parts of it are sent that have changed
#pragma once

#include "hypervisor/engine/native/moving/precopy.h"
#include "hypervisor/link/moving/mover.h"

// Returns only when the standby is lost, with the reason in the mover's `why`.
void replicating_run(struct mover *mover, struct precopy *copy);
