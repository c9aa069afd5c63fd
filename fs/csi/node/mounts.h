// SPDX-License-Identifier: Apache-2.0
// The mounts at the paths that kubelet names. Each appears in one step, with all of its flags.
// Nothing here reads the mount table, which grows with the number of pods.
#pragma once

#include <sys/types.h>

#include "fs/csi/store/claim.h"

enum csi_place_state {
    CSI_PLACE_MISSING,
    CSI_PLACE_EMPTY,
    CSI_PLACE_MOUNTED,
};

struct csi_place {
    const char *path;
    enum csi_place_state state;
    bool is_device;
    dev_t device; // that it is, or that it is on
    uint64_t inode;
};

bool csi_mounts_check_path(const char *path, const char *field, struct text *why);
// Asks only the kernel, so it also answers for a volume that hangs.
bool csi_mounts_look(const char *path, struct csi_place *place, struct text *why);
// Whether the daemon or the device behind a mount is gone for good. This may wait for a volume.
bool csi_mounts_is_dead(const struct csi_place *place);

// These two succeed if the same is mounted there already, and replace a dead mount.
bool csi_mounts_stage(const char *device, enum csi_kind kind, const Mounting *options,
                      const char *path, struct text *why);
// `source` is a descriptor of a directory or a device. `path` is created.
bool csi_mounts_bind(int source, enum csi_kind kind, const Mounting *options, bool is_read_only,
                     const char *path, struct text *why);
// Succeeds if nothing is mounted there.
bool csi_mounts_remove(const char *path, struct text *why);
// The same for a directory, also in other mount namespaces.
bool csi_mounts_remove_everywhere(const char *path, struct text *why);
