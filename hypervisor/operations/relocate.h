// SPDX-License-Identifier: Apache-2.0
// Moves a whole VM to a directory on any volume, also while it runs: its files, its disks from
// elsewhere and its snapshots. It keeps its ID (rule 101).
//
//   copy the snapshots ── copy the files, in rounds ── hold the disks ── last round ── commit
//
// The guest waits for the last three steps. A command that is interrupted before the commit leaves
// the VM as it was, and a repeat keeps the snapshots that it has copied.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

struct stop_request;
struct text;
struct vm;

struct relocate_wish {
    const char *target; // absolute, in a folder that exists and has no links
    bool is_forced;     // even if the guest has to wait for a large last round
    struct stop_request *stop;
};

struct relocate_result {
    uint64_t copied_bytes;
    bool has_stage;   // after a failure: a partial copy is left
    uint64_t held_ms; // for which a running guest's requests have waited
};

// False with one sentence in `why`. With true, `why` may have a warning: the old files are not
// gone. The caller then has the VM's jobs follow (jobs.h).
bool relocate_run(struct vm *vm, const struct relocate_wish *wish, struct relocate_result *result,
                  struct text *why);
// Removes what an interrupted move of the VM has left on the volume of `target`.
bool relocate_abandon(const struct vm *vm, const char *target, struct text *why);
// The directory that the VM gets on the volume `mount`: at the same place below the mount point.
// With `creates`, the folders above it are made.
bool relocate_place_on(const struct vm *vm, const char *mount, bool creates, char target[PATH_MAX],
                       struct text *why);
