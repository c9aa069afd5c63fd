// SPDX-License-Identifier: Apache-2.0
// lunfs snapshot revert (docs/internals/clones.md).
//
//   stage    .snapshots/.revert.partial/ gets clones of the snapshot's files
//   check    each can take the place of the file with its name; else nothing has changed
//   commit   it is renamed to .reverting, unless one transaction can move all of its files
//   move     directory by directory
//
// Both functions need the exclusive lock of the snapshots.
#pragma once

#include "fs/trees/tool_revert_stage.h"

// Durable when it returns true.
bool tool_revert_run(const struct tool_revert *revert);
// Completes a revert that was interrupted after its commit. If a file that it would replace has
// changed since, or cannot be replaced, it is abandoned instead. Prints a warning in both cases.
void tool_revert_recover(const struct tool_directory *directory,
                         const struct tool_directory *snapshots);
