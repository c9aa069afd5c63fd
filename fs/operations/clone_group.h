// SPDX-License-Identifier: Apache-2.0
// Clones of several files as of one moment (docs/internals/clones.md).
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct volume;

// What quotas count for a file.
struct clone_credit {
    uint32_t uid, gid, project;
    uint64_t block_count;
};

// Inodes of regular files. That `to` is open is not needed, but keeps one without a name alive.
struct clone_pair {
    uint64_t from, to;
    bool keeps_times; // `to` gets the access and modification time of `from`
    // Of the file that `to` is going to replace, or zeros. Quotas refuse a group with credits only
    // for what its clones take beyond them (rule 136), so the caller must be one that quotas trust.
    struct clone_credit credit;
};

// As operation_clone for each pair, and at the same moment for all: a write that was complete
// before another one began is in its clone if that one is. No file is a target twice, or target and
// source. After an error targets are empty, or clones already.
int operation_clone_group(struct volume *volume, const struct clone_pair *pairs, size_t count);

// Gives a large file a map that its clones can share, if the volume allows that. It reads the map
// once in the file's life, in short slices. A clone does this itself; a caller that will freeze a
// guest does it before. 0 also if there is nothing to do; -ENOSPC, -EDQUOT. Waits.
int operation_prepare_clone(struct volume *volume, uint64_t inode);
