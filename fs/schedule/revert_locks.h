// SPDX-License-Identifier: Apache-2.0
// `lunvm snapshot revert` has several steps, of which only one is lunfs's. Throughout it holds an
// exclusive flock(2) on the VM's .snapshots/.lock. A snapshot that lunfs takes by itself, of a VM
// or of a folder with VMs, shares these locks (rule 100). They come before those of
// tool_tree_lock.h, which a revert takes later.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

struct revert_locks {
    int *files;
    size_t count;
};

void revert_locks_release(struct revert_locks *locks);
#define REVERT_LOCKS(name)                                                                         \
    __attribute__((cleanup(revert_locks_release))) struct revert_locks name = {.count = 0}

// Of `path` and of the directories below it that are not hidden. False with a sentence in `why`,
// also if a revert does not end within minutes.
bool revert_locks_take(struct revert_locks *locks, const char *path, struct text *why);
