// SPDX-License-Identifier: Apache-2.0
// A handle: one per open(2), a thin face of the inode's open_inode.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct open_inode;
struct pass;

struct open_file {
    struct open_inode *inode;
    int flags;            // open(2)'s
    bool is_impatient;    // its writes do not wait long for a full thin pool (fs/volume/io_retry.h)
    bool writes_whole;    // a write of up to 1 MiB fails rather than being short
    bool holds_appends;   // they may be acknowledged from memory (fs/files/held_appends.h)
    bool records_writes;  // in the volume's intent log, because the file is new (rule 155)
    bool lacks_record;    // of a change, which must therefore be committed
    bool has_allocated;   // or may have: it has asked the core for a write or for space
    uint64_t shown_block; // the last answer to SEEK_DATA under fs/walks/ahead_seek.h; 0: none
};

// Takes over a handle of `inode` (open_inode.handles counts it).
struct open_file *open_file_new(struct open_inode *inode, int flags);
// Frees the handle alone; returns its inode, whose handle is the caller's to end.
struct open_inode *open_file_free(struct open_file *file);

// For lanes: valid, and the same for all handles of an inode, until the handle is released.
struct pass *open_file_pass(struct open_file *file);
// The flags that fcntl(F_SETFL) may change: O_APPEND counts at the next write. An export and a
// resumed descriptor also get their access mode this way.
void open_file_set_flags(struct open_file *file, int flags);
