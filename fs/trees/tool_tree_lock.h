// SPDX-License-Identifier: Apache-2.0
// The locks that order clones and snapshots on all nodes (docs/internals/clones.md). A lock on a
// directory holds on one node only, so these are fcntl locks on empty files. They end with the
// process.
//
//   DIRECTORY/.snapshots/.lock   exclusive: create, revert or delete a snapshot of DIRECTORY
//                                shared: work on a tree above or below DIRECTORY, or clone it
//   PARENT/.NAME.cloning         exclusive: make the clone PARENT/NAME
//
// The last is taken first, the others from the top of the tree down. A holder may remove its lock
// file, so a lock counts only if its file still has the name after the wait.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/cli/cli.h"
#include "fs/protocol/copying/left_out.h"
#include "fs/trees/tool_tree.h"

#define TOOL_SNAPSHOT_LOCK      ".lock"
#define TOOL_SNAPSHOT_REVERTING ".reverting"

struct tool_locks {
    unsigned timeout_s; // for each wait; 0: do not wait
    int *shared;
    size_t shared_count;
};

// The set that holds --timeout.
extern const struct cli_option tool_locks_options[];

// False if the call's --timeout is invalid, which has been printed.
bool tool_locks_init(struct tool_locks *locks, const struct cli_call *call);
// Releases the shared locks.
void tool_locks_deinit(struct tool_locks *locks);

// Takes the shared lock of the directory, if it has one that the caller can open. Refuses a
// directory that an interrupted revert has left half old and half new.
bool tool_locks_share(struct tool_locks *locks, const struct tool_directory *directory,
                      struct text *why);
// The same for all directories above it on its mount.
bool tool_locks_share_ancestors(struct tool_locks *locks, const struct tool_directory *directory,
                                struct text *why);
// Locks a file exclusively, and creates it if needed. A descriptor to close, or -1.
int tool_lock_take(const struct tool_locks *locks, const struct tool_directory *directory,
                   const char *name, struct text *why);
// The same without waiting, for a job that any node may do. A descriptor, or -errno. -EAGAIN, which
// adds nothing to `why`: another process has it.
int tool_lock_try(const struct tool_directory *directory, const char *name, struct text *why);
// Whether that lock is still held: a node that was fenced loses it if another takes it meanwhile.
bool tool_lock_check(int lock, const struct tool_directory *directory, const char *name,
                     struct text *why);
