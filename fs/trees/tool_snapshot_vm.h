// SPDX-License-Identifier: Apache-2.0
// A snapshot of a VM's directory must hold all of the VM's disks.
#pragma once

#include "fs/trees/tool_tree.h"

// `staged` is the filled copy of `directory`. True if it has no vm.json, or every disk that its
// vm.json names; else `why` names the first that is missing.
bool tool_snapshot_vm_check(const struct tool_directory *directory,
                            const struct tool_directory *staged, struct text *why);
// False if it is a VM that may own other files than those of its directory. Then only lunvm can
// take its snapshot.
bool tool_snapshot_vm_is_plain(const struct tool_directory *directory);
// Takes from `staged` what a revert of a VM leaves as it is: its lock; its folder and tags, by
// which permissions and jobs go; and its records of snapshots and fault tolerance. `record`,
// unless NULL, replaces the staged vm.json. On a full volume that fails unless it fits into an
// inode. Without `record`, the staged VM gets the records of the disks that were added since.
bool tool_snapshot_vm_keep_present(const struct tool_directory *directory,
                                   const struct tool_directory *staged, const char *record,
                                   struct text *why);
// Whether the directory has a vm.json with a NIC, whose MAC address a plain copy would share.
bool tool_snapshot_vm_has_nic(const struct tool_directory *directory);

// These ask lunvm, if it is installed, about the VMs of all mounted volumes (rule 75).

// Whether a row of base/host/file_users.h counts. `directory` is the real path that was asked for.
struct json_object;
typedef bool tool_use_filter(const void *context, struct json_object *rows, struct json_object *row,
                             const char *directory);
// No VM uses a file in the directory in a way that counts. `counts` may be NULL.
bool tool_snapshot_vm_check_users(const struct tool_directory *directory, tool_use_filter *counts,
                                  const void *context, struct text *why);
// No VM uses a file in the snapshot.
bool tool_snapshot_vm_check_unused(const struct tool_directory *snapshot, struct text *why);
// In a VM's directory, no other VM uses a file that the revert would replace. A revert elsewhere is
// meant for whichever VMs have their disks there, but must not change a parent without its child.
// `only`: the one file that is reverted, or NULL.
bool tool_snapshot_vm_check_revert(const struct tool_directory *directory,
                                   const struct tool_directory *snapshot, const char *only,
                                   struct text *why);
