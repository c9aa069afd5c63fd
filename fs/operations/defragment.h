// SPDX-License-Identifier: Apache-2.0
// Joining the short extents of a regular file, in use or not. Its lock is held for one leaf of the
// map, one MiB of data or one transaction at a time. The functions wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct volume;

struct defragment_left {
    uint64_t extent_count, bytes;
};

struct defragment_report {
    uint64_t moved_bytes;
    struct defragment_left shared;   // short extents that have other owners
    struct defragment_left no_space; // for which no free run was long enough
};

struct defragment {
    bool moves_shared;
    // Called without locks between steps, with the bytes that the last one has copied. It may wait;
    // false cancels the work. May be NULL.
    bool (*pace)(void *context, uint64_t bytes);
    void *context;
    struct defragment_report report; // is added to
};

// Moves the next window from `*offset` on, which follows the work, and is OPERATION_FILE_END when
// there is nothing left to join. 0; -ECANCELED; -EBUSY if it is the disk of a VM on another node;
// -ENOSPC if the volume is nearly full; or another error. The file's content never changes.
int operation_defragment(struct volume *volume, uint64_t inode, struct defragment *job,
                         uint64_t *offset);
