// SPDX-License-Identifier: Apache-2.0
// The description and the parent of each snapshot of a VM, and the one that the VM's present state
// comes from.
//
//   DIRECTORY/snapshots.json   {"version": 1, "current": ID,
//                               "snapshots": {ID: {"parent": ID, "description": "..."}}}
//
// An ID is the identity of a snapshot's directory, so a reused name inherits nothing. A snapshot
// contains the file as it was then, and so has recorded its own parent, even if lunfs or an earlier
// release has taken it. The children of a deleted snapshot get its parent.
#pragma once

#include "hypervisor/vm/vm.h"

enum { SNAPSHOT_DESCRIPTION_BYTES_MAX = 1000 };

// Adds "description", "parent" (a name or null) and "current" to the rows of `lunfs snapshot list`.
// False with one sentence in `why`.
bool snapshot_tree_annotate(const struct vm *vm, struct json_object *rows, struct text *why);

struct snapshot_note {
    const char *name;        // NULL: the file only follows the snapshots that exist
    const char *description; // NULL: it stays
    bool is_current;
};

// False with one sentence in `why`.
bool snapshot_tree_update(const struct vm *vm, const struct snapshot_note *note, struct text *why);
