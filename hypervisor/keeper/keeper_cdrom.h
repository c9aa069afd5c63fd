// SPDX-License-Identifier: Apache-2.0
// The medium in each CD-ROM drive of a VM: a read-only export of lunfsd, which any number of VMs
// and nodes can have of one file. A change uses the other of two sockets, so a failure keeps the
// old medium:
//
//   export the new file ─► vm.json ─► the VM process changes over ─► the old export ends
#pragma once

#include "hypervisor/vm/vm.h"

struct keeper;
struct message;

struct keeper_cdrom {
    char sockets[MACHINE_CDROMS_MAX][MACHINE_CDROM_SOCKETS][VM_RUN_PATH_BYTES];
    bool is_changing;                      // the VM process has not changed over yet
    unsigned changed;                      // the drive of that change
    uint64_t trays[MACHINE_CDROMS_MAX];    // as in REPORT_TRAY
    bool has_leftover[MACHINE_CDROMS_MAX]; // the other socket has an export that is to end
};

// Before the first VM process. False with one sentence in `why`.
bool keeper_cdrom_begin(struct keeper *keeper, struct text *why);
// True if the report was about a drive.
bool keeper_cdrom_hear(struct keeper *keeper, const struct message *report);
// A VM process has ended. A medium that its guest has ejected is removed from the description.
void keeper_cdrom_end_boot(struct keeper *keeper);
void keeper_cdrom_end(struct keeper *keeper);
// Tries again to end the exports of former media, which lunfsd refuses while it rejoins.
void keeper_cdrom_tick(struct keeper *keeper);
// The VM has moved, with its CD images. `former_volume` is a path on the volume that it has left.
void keeper_cdrom_follow(struct keeper *keeper, const char *former_volume);

// The QMP commands eject, blockdev-change-medium and query-block.
int keeper_cdrom_eject(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_cdrom_change(struct keeper *keeper, struct json_object *arguments, const char **why);
struct json_object *keeper_cdrom_describe(const struct keeper *keeper); // the caller's
