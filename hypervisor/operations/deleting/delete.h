// SPDX-License-Identifier: Apache-2.0
// Deletes a VM that is off, or one of its unused disks. Both work on a full volume, and refuse a VM
// that is protected from deletion. False with one sentence in `why`.
#pragma once

#include "hypervisor/vm/job/vm_job.h"

struct delete_wish {
    bool is_final; // it does not go to the trash
    bool skips_ha;
};

// Its directory, and what is kept for it elsewhere. A remark names what of that stays, and why a VM
// cannot go to the trash.
bool delete_run(struct vm *vm, const struct delete_wish *wish, bool *is_in_trash,
                const struct remarks *remarks, struct text *why);
bool delete_settle(struct vm_job *job, struct text *why);
// What a killed command has left of a VM (vm_remains_exist).
bool delete_remains(const char *directory, struct text *why);
// `wish` is as for vm_disks_select. With `keeps_file`, a disk outside the VM's directory is only
// taken off the VM's list. The VM may be running.
bool delete_disk(struct vm *vm, const char *wish, bool keeps_file, struct text *why);
