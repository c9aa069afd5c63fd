// SPDX-License-Identifier: Apache-2.0
// A file's pieces on the volume become longer ones while it is in use: runs that follow each other
// in the file are copied to one new run, a MiB at a time. A window is what one new run takes:
//
//   begin  as many spare blocks, in one run, where the file's writes do not take them
//   move   a MiB is closed to lanes ─► copied ─► exchanged in one transaction ─► lanes go there
//          ... the lock may go in between ...
//   end    what is left of the spare blocks goes back; the old ones are past blocks
//
// LOCK_INODE is held EXCLUSIVE, and `open` may be NULL. All functions wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct inode;
struct open_inode;
struct volume;

struct defragment_window {
    uint64_t at, end;   // blocks of the file still to be moved
    uint64_t least_end; // a shorter window would join nothing
    uint64_t goal;      // for the new run; 0: anywhere
    bool moves_shared;  // else blocks with that flag have got it since the plan, and stay
    uint64_t copied_blocks;
};

// Without any lock: brings the lock of the group here that file_defragment_begin is likely to
// need. 0; -ENOSPC if the volume is nearly full.
int file_defragment_prepare(struct volume *volume, uint64_t inode,
                            const struct defragment_window *window);
// Shortens the window to the run that it gets. 0; -ENOSPC: no free run is long enough.
int file_defragment_begin(struct inode *inode, struct open_inode *open,
                          struct defragment_window *window);
// Moves some of it. 0 or an error, with the file as it was.
int file_defragment_move(struct inode *inode, struct open_inode *open,
                         struct defragment_window *window);
int file_defragment_end(struct inode *inode);
