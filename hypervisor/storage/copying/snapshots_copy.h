// SPDX-License-Identifier: Apache-2.0
// Gives a directory on any volume the snapshots of a VM. Each is built from the copy of the one
// before it or of its parent, so the copies share their blocks as the originals do, and each keeps
// its persistent ID, so backups and replication continue from it. Files of annexes come along.
#pragma once

#include "hypervisor/storage/copying/directory_copy.h"

// Copies those that the stage lacks, and removes those that the VM no longer has. One that is
// interrupted starts again. The bases are then the newest snapshot, and the one that the VM comes
// from. False with one sentence in `why`.
bool snapshots_copy_run(struct directory_copy *copy);
