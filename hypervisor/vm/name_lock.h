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
// Does not wait.
bool name_lock_try(struct name_lock *lock, const char *directory);
// Removes the file.
void name_lock_release(struct name_lock *lock);
// Leaves the file, as a kill does.
void name_lock_abandon(struct name_lock *lock);
