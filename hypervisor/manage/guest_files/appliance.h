// SPDX-License-Identifier: Apache-2.0
// The small VM of libguestfs on the disks of a backup. Its kernel reads the guest's file systems,
// so the host's never does. What it writes, such as a replayed journal, goes to overlays in memory.
#pragma once

#include <sys/types.h>

#include "hypervisor/manage/guest_files/disk_server.h"
#include "hypervisor/manage/guest_files/libguestfs.h"

// Zeroed: there is none.
struct appliance {
    struct libguestfs calls;
    struct guestfs_h *handle;
    const struct served_disks *disks;
    uid_t user; // of the jail
};

// Both are for a process of its own with one thread, and return false with one sentence in `why`.
// This one does all that needs root. The disks are served until the caller ends.
bool appliance_prepare(struct appliance *appliance, const char *place, const char *backup,
                       struct text *why);
// For a child of that process. It enters a jail (hypervisor/vm/jail.h), and with it libguestfs and
// QEMU, since a guest's file system may take over the appliance. Stop it in any case.
bool appliance_start(struct appliance *appliance, struct text *why);
void appliance_stop(struct appliance *appliance);
bool appliance_answers(const struct appliance *appliance);
// After a call has failed: puts `what` and the cause into `why`. Returns false.
bool appliance_fail(const struct appliance *appliance, const char *what, struct text *why);
