// SPDX-License-Identifier: Apache-2.0
// Clones of several files as of one moment (docs/internals/clones.md).
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct inode;
struct inode_locks;
struct volume;

// What quotas count for a file.
struct clone_credit {
    uint32_t uid, gid, project;
    uint64_t block_count;
};

// Inodes of regular files. That `to` is open is not needed, but keeps one without a name alive.
struct clone_pair {
    uint64_t from, to;
    uint64_t to_generation; // -ESTALE if `to` has another; 0: any
    bool keeps_times;       // `to` gets the access and modification time of `from`
    // Of the file that `to` is going to replace, or zeros. Quotas refuse a group with credits only
    // for what its clones take beyond them (rule 136), so the caller must be one that quotas trust.
    struct clone_credit credit;
};

// As operation_clone for each pair, and at the same moment for all: a write that was complete
// before another one began is in its clone if that one is. No file is a target twice, or target and
// source. After an error targets are empty, or clones already.
int operation_clone_group(struct volume *volume, const struct clone_pair *pairs, size_t count);

// For a group whose files are known only under their locks.
struct clone_chooser {
    // Prepares the sources, takes `locks`, which include those of all pairs, and sets the pairs.
    // Other locks are released at the moment of the clones. After an error it holds none. It is
    // called again if the group has given way to a freeze.
    int (*choose)(struct clone_chooser *chooser, struct inode_locks *locks);
    // After a pair's clone, while its source is still as at that moment.
    int (*describe)(struct clone_chooser *chooser, size_t pair, struct inode *from);
    const struct clone_pair *pairs;
    size_t count;
};

// As operation_clone_group.
int operation_clone_chosen(struct volume *volume, struct clone_chooser *chooser);

// Gives a large file a map that its clones can share, if the volume allows that. It reads the map
// once in the file's life, in short slices. A clone does this itself; a caller that will freeze a
// guest does it before. 0 also if there is nothing to do; -ENOSPC, -EDQUOT. Waits.
int operation_prepare_clone(struct volume *volume, uint64_t inode);
