// SPDX-License-Identifier: Apache-2.0
// The resolver for host paths that may contain symbolic links. It takes one name at a time, to
// learn who chose the path (base/host/path_owners.h), and opens nothing for reading or writing.
// Most callers want the path_named functions of base/host/path_beneath.h, which are built on it.
#pragma once

#include <limits.h>

#include "base/host/path_owners.h"

struct path_walk {
    struct path_owners owners;
    int folder;              // O_PATH; the caller closes it
    char name[NAME_MAX + 1]; // in `folder`; it need not exist; "." if the path ends in a slash
    int open_flag;           // O_NOFOLLOW; 0 if the name is one of the kernel's links in /proc
};

// Starts in `directory` (or AT_FDCWD) with walk->owners as set by the caller, and adds the owners
// of the links that it follows. Unless `found` is NULL, *found becomes an O_PATH descriptor of the
// last name, or -1 if that does not exist. The caller then asks path_walk_may_open. Returns 0, or:
//
//   -EXDEV    with `stays_in_mount`: the path enters another mount
//   -ENOLINK  a path that a user chose leads through one of the kernel's links in /proc
//   -errno    as for open(2)
//
// After an error no descriptor is open, and walk->folder is -1.
int path_walk_resolve(struct path_walk *walk, int directory, const char *path, bool stays_in_mount,
                      int *found);
// Whether all `owners` may read, or read and write, what the descriptor refers to. Always true
// unless this process is root: the kernel checks other users.
bool path_walk_may_open(const struct path_owners *owners, int descriptor, bool is_writable);
// Whether the walk ended in that directory or, with `is_recursive`, anywhere below it.
bool path_walk_ends_in(const struct path_walk *walk, int directory, bool is_recursive);
// Replaces walk->name by an entry of the directory that differs in case alone, if there is one.
bool path_walk_ignore_case(struct path_walk *walk);
