// SPDX-License-Identifier: Apache-2.0
// The primary's mover after the pre-copy: it sends a checkpoint for each epoch, and tells the VM
// process when the standby has it.
//
//   "changes" ... "twins", "epoch" ─►   ◄─ "safe"      pages are numbered as in checkpoint.h
//   "beat" ─►   ◄─ "beat"                              in a long epoch, and with a large checkpoint
//               ◄─ "busy"                              while it applies a large one
#pragma once

#include "hypervisor/engine/native/moving/precopy.h"
#include "hypervisor/link/moving/mover.h"

// Returns only when the standby is lost, with the reason in the mover's `why`.
void replicating_run(struct mover *mover, struct precopy *copy);
