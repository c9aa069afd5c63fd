// SPDX-License-Identifier: Apache-2.0
// A VM's name is that of its directory, so one rename(2) changes it. Snapshots, the saved state,
// serial numbers and grants are in the directory, and do not contain its path. What returns false
// has put one sentence into `why`.
#pragma once

#include <stdbool.h>

struct text;
struct vm;

// `target` is absolute. The VM may be running. The caller then has its jobs follow (jobs.h).
bool rename_run(struct vm *vm, const char *target, struct text *why);

// For a move too: `target` can be a VM's directory.
bool rename_check_name(const struct vm *vm, const char *target, struct text *why);
// The same: each of the VM's files is found in the same way from another folder.
bool rename_check_reachable(const struct vm *vm, struct text *why);
