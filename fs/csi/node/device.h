// SPDX-License-Identifier: Apache-2.0
// The block export of a claim's disk on this host. Whether this host may have the disk is the
// daemon's decision, and is never forced.
#pragma once

#include <sys/types.h>

#include "fs/csi/store/claim.h"

#define CSI_RUN_DIRECTORY "/run/lunfs-csi"

// How long the waiting writes of a killed pod or a deleted claim fail: until after the next look.
enum { CSI_GIVE_UP_S = 8 };

struct csi_device {
    bool exists;
    bool is_lost;        // it is not served, and never will be again
    bool is_waiting;     // for space
    const char *problem; // NULL: it serves its requests
    uint64_t inode, size_bytes;
    const char *path; // in /dev; NULL unless it is served
    dev_t number;
};

// Whether a call may have exported it since this host has booted. Needs no daemon.
bool csi_device_may_exist(const struct csi_claim *claim);
// Asks the daemon, without touching the volume or the disk.
bool csi_device_find(const struct csi_claim *claim, struct csi_device *device, struct text *why);
// The same, but it must be served.
bool csi_device_require(const struct csi_claim *claim, struct csi_device *device, struct text *why);

// Whether it has a mounted ext4 that has met errors, and whether that takes no more writes.
bool csi_device_has_ext4_errors(const struct csi_device *device);
bool csi_device_has_aborted_ext4(const struct csi_device *device);

// What a full volume has left of a claim on this host (rule 162). Detaching clears both.
enum csi_mark {
    CSI_SHUT_DOWN, // its file system was shut down (shutdown.h), and has not been mounted anew
    CSI_UNSTAGED,  // kubelet has unstaged it, but its unmount was still waiting
};

bool csi_device_has_mark(const struct csi_claim *claim, enum csi_mark mark);
bool csi_device_set_mark(const struct csi_claim *claim, enum csi_mark mark, bool is_set,
                         struct text *why);
// From now until so many milliseconds have passed, and no longer, its writes that lack space fail.
bool csi_device_give_up(const struct csi_claim *claim, uint64_t inode, unsigned duration_ms,
                        struct text *why);

// The claim is open for these two.
bool csi_device_attach(const struct csi_claim *claim, struct csi_device *device, struct text *why);
// To the size of the record. `mount` is where its file system is mounted, if it has one.
bool csi_device_grow(const struct csi_claim *claim, const struct csi_device *device,
                     const char *mount, struct text *why);
// These two fail with FAILED_PRECONDITION while the device is open or mounted.
bool csi_device_check_idle(const struct csi_claim *claim, const char *path, struct text *why);
bool csi_device_detach(struct csi_claim *claim, struct text *why);

// Writes back the page cache of the device at `path`, and drops it. kubelet holds the device open
// with a loop device, so no pod's close does that.
bool csi_device_clear_cache(const char *path, struct text *why);
