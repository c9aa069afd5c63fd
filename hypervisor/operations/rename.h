// SPDX-License-Identifier: Apache-2.0
// A VM's name is that of its directory, so one rename(2) changes it. Snapshots, the saved state,
// serial numbers and grants are in the directory, and do not contain its path. What returns false
// has put one sentence into `why`.
#pragma once

#include <stdbool.h>

struct remarks;
struct text;
struct vm;

// `target` is absolute. The VM may be running.
bool rename_run(struct vm *vm, const char *target, bool skips_ha, const struct remarks *remarks,
                struct text *why);

// After a move too: the VM's jobs follow it (jobs.h), or there is a warning.
void rename_follow(const char *from, const char *to, bool skips_ha, const struct remarks *remarks);
// For a new VM too: no search for VMs enters a hidden directory.
void rename_warn_if_hidden(const struct vm *vm, const struct remarks *remarks);
// For a move too: `target` can be a VM's directory.
bool rename_check_name(const struct vm *vm, const char *target, struct text *why);
// The same: each of the VM's files is found in the same way from another folder.
bool rename_check_reachable(const struct vm *vm, struct text *why);
