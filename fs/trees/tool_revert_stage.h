// SPDX-License-Identifier: Apache-2.0
// What a revert puts back: clones of the snapshot's files, with the snapshot's attributes as far as
// these do not widen access (tool_access_limit).
#pragma once

#include "fs/trees/tool_tree.h"

struct tool_revert {
    const struct tool_directory *directory; // that is reverted
    const struct tool_directory *snapshots; // its .snapshots
    const struct tool_directory *snapshot;
    const char *only; // the one file that is reverted; NULL: all
    int lock;         // of `snapshots`, held exclusively
    bool is_forced;
    bool keeps_links;      // as for a clone
    const char *vm_record; // NULL, or the text for vm.json
    struct text *why;
};

// Fills the empty directory `staged`. Nothing else is changed.
bool tool_revert_stage(const struct tool_revert *revert, const struct tool_directory *staged);
// After the files are back: gives the directories the attributes that they have in the snapshot.
bool tool_revert_directories(const struct tool_revert *revert);
