// SPDX-License-Identifier: Apache-2.0
// Gives a directory on any volume the snapshots of a VM. Each is built from the copy of the one
// before it or of its parent, so the copies share their blocks as the originals do, and each keeps
// its persistent ID, so backups and replication continue from it. Files of annexes come along.
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"

struct copier;
struct text;
struct vm;

// A file of the VM, and its copy.
struct copied_pair {
    int from, to; // -1: there is none
};
void copied_pair_close(struct copied_pair *pair);

struct snapshots_copy {
    const struct vm *vm;
    int stage; // the new directory
    struct copier *copier;
    struct text *why;
    struct paths bases; // after a run: the newest snapshot, and the one that the VM comes from
};

// Copies those that the stage lacks, and removes those that the VM no longer has. One that is
// interrupted starts again. False with one sentence in `why`.
bool snapshots_copy_run(struct snapshots_copy *copy);
// The file `name` of one of the bases that has the most in common with `file`.
struct copied_pair snapshots_copy_find_base(const struct snapshots_copy *copy, const char *name,
                                            int file);
// Makes the symbolic link `name` of `from` in `to`. 0 or -errno.
int snapshots_copy_link(int from, int to, const char *name);
// The entries of a directory, without "." and "..". 0 or -errno.
int snapshots_copy_list(int folder, struct paths *names);
