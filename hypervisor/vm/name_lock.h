// SPDX-License-Identifier: Apache-2.0
// Keeps two commands, on any nodes, from creating or deleting the same VM at once: both would use
// .NAME.partial. A lock on a directory holds on one node only, so this is one on an empty file
// beside it, which ends with the process.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct text;

struct name_lock {
    int parent, file;
    char name[NAME_MAX + 1];
};

// Waits half a second at most. False with one sentence in `why`, and -errno in lock->file.
bool name_lock_acquire(struct name_lock *lock, const char *directory, struct text *why);
// The same for the lock that `lunfs clone` has on the name (fs/trees/tool_tree_lock.h).
bool name_lock_acquire_of_clones(struct name_lock *lock, const char *directory, struct text *why);
// Removes the file.
void name_lock_release(struct name_lock *lock);
