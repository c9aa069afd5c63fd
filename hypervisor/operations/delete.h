// SPDX-License-Identifier: Apache-2.0
// Deletes a VM that is off, or one of its unused disks. Both work on a full volume, and refuse a VM
// that is protected from deletion. False with one sentence in `why`.
#pragma once

#include <stdbool.h>

struct remarks;
struct text;
struct vm;

// Its directory, and what is kept for it elsewhere. A remark names what of that stays.
bool delete_run(struct vm *vm, bool skips_ha, const struct remarks *remarks, struct text *why);
// What a killed command has left of a VM (vm_remains_exist).
bool delete_remains(const char *directory, const struct remarks *remarks, struct text *why);
// Before such remains go: removes the jobs of a VM whose deletion was killed after its commit.
void delete_left_jobs(const char *directory, const struct remarks *remarks);
// `wish` is as for vm_disks_select. With `keeps_file`, a disk outside the VM's directory is only
// taken off the VM's list. The VM may be running.
bool delete_disk(struct vm *vm, const char *wish, bool keeps_file, struct text *why);
