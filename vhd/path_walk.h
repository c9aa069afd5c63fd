// SPDX-License-Identifier: Apache-2.0
// Resolves a path of the host one name at a time, to learn who chose it (vhd/owners.h). Nothing is
// opened for reading or writing. The caller opens the last name beneath the resulting directory,
// with `open_flag`, and then asks vhd_walk_may_open.
#pragma once

#include <limits.h>

#include "vhd/owners.h"

struct vhd_walk {
    struct vhd_owners owners;
    int folder;              // O_PATH; the caller closes it
    char name[NAME_MAX + 1]; // in `folder`; it need not exist
    int open_flag;           // O_NOFOLLOW; 0 if the name is one of the kernel's links in /proc
};

// Starts in `directory` (or AT_FDCWD) with walk->owners as set by the caller, and adds the owners
// of the links that it follows. With `stays_in_mount`, another mount gives -EXDEV. Returns 0
// or -errno; after an error walk->folder is -1.
int vhd_walk_path(struct vhd_walk *walk, int directory, const char *path, bool stays_in_mount);
// Always true unless this process is root: the kernel checks other users.
bool vhd_walk_may_open(const struct vhd_walk *walk, int descriptor, bool is_writable);
// Whether the walk ended in that directory or, with `is_recursive`, anywhere below it.
bool vhd_walk_ends_in(const struct vhd_walk *walk, int directory, bool is_recursive);
// Replaces walk->name by an entry of the directory that differs in case alone, if there is one.
bool vhd_walk_ignore_case(struct vhd_walk *walk);
