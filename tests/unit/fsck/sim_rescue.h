// SPDX-License-Identifier: Apache-2.0
// `fsck.lunfs -y` on a simulated disk, with its search for a lost volume. A file of its own,
// because fsck and the core each have an inode table. Link with --wrap=lun_search: the disk is the
// only LUN.
#pragma once

#include "tests/sim/node/ring2_fsck.h"

// The exit code, and what it printed, cut to fit.
int sim_rescue(struct world *world, struct sim_disk *disk, char *output, size_t output_bytes);
