// SPDX-License-Identifier: Apache-2.0
// Moves a VM's disks to another directory, volume or format, one after the other, also while it
// runs (hypervisor/storage/mirror.h). The holder of the VM's lock copies the last round.
#pragma once

#include "hypervisor/vm/job/vm_job.h"

struct disk_move_wish {
    const char *folder;
    const char *const *disks; // by ID, path or file name
    unsigned disk_count;      // 0: all attached disks
    const char *format;       // the ending of the new files; NULL: each keeps its format
    bool is_forced;           // even if the guest has to wait for a large last round
    bool abandons;            // only removes what an interrupted move has left
};

struct disk_move_result {
    bool has_left; // a disk is now outside the VM's directory, also after a failure
};

// Each disk that has moved is a note, or a warning if its old file stays in the VM's directory. A
// stopped VM stays locked until it is unloaded. Once it has the VM, signals wait as
// stop_request_init has it.
bool disk_move(struct vm *vm, const struct disk_move_wish *wish, struct disk_move_result *result,
               const struct remarks *remarks, struct text *why);
// Each disk is a job. If the VM has the new file, the old one goes; otherwise the new one does. A
// partial copy stays, for a repeat of the command.
bool disk_move_settle(struct vm_job *job, struct text *why);
