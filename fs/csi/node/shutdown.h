// SPDX-License-Identifier: Apache-2.0
// Shuts down the ext4 or XFS of a killed pod on a full volume, and mounts it again (rule 162).
//
//   staged, published ─ shut down ─► a placeholder at each pod's path ─┬─ unpublished, unstaged
//                                                                      └─ space: published again
//
// A placeholder is a FUSE mount without a server. A container runtime cannot start a container on
// it, and kubelet and the driver's calls treat it as any dead mount. Its source names the request
// that replaces it, so nothing else has to be kept or removed.
#pragma once

#include "fs/csi/node/device.h"

// The caller of these three has the claim's lock on this host.

// On success the file system writes nothing new, so its disk is as after a power cut whichever
// writes then fail. It may be repeated.
bool csi_shutdown_begin(const struct csi_claim *claim, dev_t device, struct text *why);
// Call it before the file system is unmounted, so that this waits for no space. Does nothing unless
// it was shut down.
bool csi_shutdown_prepare_unmount(const struct csi_claim *claim, struct text *why);
// Mounts it anew, if it was shut down. Fails while the volume is full, or the old one is in use.
bool csi_shutdown_end(const struct csi_claim *claim, const struct csi_device *device,
                      const Mounting *options, const char *staging, struct text *why);

// Whether the volume has the free space to mount it again.
bool csi_shutdown_check_space(const struct csi_claim *claim, struct text *why);

// The request that replaces this mount, if it is a placeholder; otherwise NULL.
struct mount_entry;
PublishRequest *csi_shutdown_find_request(const struct mount_entry *mount);
