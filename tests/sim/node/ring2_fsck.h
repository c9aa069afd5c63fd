// SPDX-License-Identifier: Apache-2.0
// The check of structures over a simulated disk. A file of its own, because fsck and the core each
// have an inode table.
#pragma once

#include <stddef.h>

#include "tests/sim/lib/disk.h"
#include "tests/sim/lib/world.h"

void ring2_run(struct world *world, void (*body)(void *argument), void *argument);

// `fsck.lunfs -n -f` of a disk that nobody has mounted: its exit code, and what it printed, cut to
// fit.
int ring2_fsck_run(struct world *world, struct sim_disk *disk, char *output, size_t output_bytes);

// The same with -y for -n: it puts right what it can.
int ring2_fsck_repair(struct world *world, struct sim_disk *disk, char *output,
                      size_t output_bytes);

// The same, and what its list of losses has.
struct ring2_losses {
    unsigned count;
    bool has_journal; // the last changes to any file
};
int ring2_fsck_count_losses(struct world *world, struct sim_disk *disk, struct ring2_losses *losses,
                            char *output, size_t output_bytes);

// What precedes the check, as fsck/rescue.h does in the program. 0, or the run ends.
struct check;
struct ring2_fsck_opener {
    int (*open)(void *context, struct check *check);
    void *context;
};
int ring2_fsck_open_and_repair(const struct ring2_fsck_opener *opener, struct world *world,
                               struct sim_disk *disk, char *output, size_t output_bytes);
