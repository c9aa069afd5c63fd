// SPDX-License-Identifier: Apache-2.0
// The small VM of libguestfs on the disks of a backup. Its kernel reads the guest's file systems,
// so the host's never does. What it writes, such as a replayed journal, goes to overlays in memory.
#pragma once

#include "hypervisor/manage/guest_files/disk_server.h"
#include "hypervisor/manage/guest_files/libguestfs.h"

// Zeroed: there is none.
struct appliance {
    struct libguestfs calls;
    struct guestfs_h *handle;
    const struct served_disks *disks;
};

// For a process of its own with one thread, which gets an empty /tmp. If it is killed, libguestfs
// ends QEMU within two seconds. False with one sentence in `why`; stop it in any case.
bool appliance_start(struct appliance *appliance, const char *place, const char *backup,
                     struct text *why);
void appliance_stop(struct appliance *appliance);
bool appliance_answers(const struct appliance *appliance);
// After a call has failed: puts `what` and the cause into `why`. Returns false.
bool appliance_fail(const struct appliance *appliance, const char *what, struct text *why);
