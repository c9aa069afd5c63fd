// SPDX-License-Identifier: Apache-2.0
// What a clone or snapshot of a tree leaves out, whether a tool copies the tree or the daemon does.
#pragma once

#include <stdbool.h>

#define TOOL_SNAPSHOTS     ".snapshots"
#define TOOL_CLONE_PARTIAL ".partial"
#define TOOL_CLONE_LOCK    ".cloning"
#define TOOL_CLONE_MEMBERS ".lunfs-members" // fs/trees/tool_members.h

#define LEFT_OUT_VM_RECORD  "vm.json"
#define LEFT_OUT_WRITE_BITS "user.lunfs.write_bits" // of a user's snapshot, in octal

// Whether it is "." NAME `suffix`.
bool left_out_is_hidden_name(const char *name, const char *suffix);
// Whether the name is reserved, so that no clone or snapshot of a directory includes it.
bool left_out_is_reserved(const char *name);
// The same for a clone that `lunvm move-storage` keeps beside a disk, .DISK.clone-1 or -2. It would
// hold its space for good. `is_beside_vm`: its directory has LEFT_OUT_VM_RECORD.
bool left_out_is_of_storage_move(const char *name, bool is_beside_vm);
// Whether an extended attribute describes one inode, so that no copy gets it.
bool left_out_is_attribute(const char *name);
