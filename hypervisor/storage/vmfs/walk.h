// SPDX-License-Identifier: Apache-2.0
// All files below a directory of a datastore, without the system files. Errors are as in vmfs.h.
#pragma once

#include "hypervisor/storage/vmfs/vmfs.h"

struct vmfs_visitor {
    // Called in the order of names, for a directory before its contents. False ends the walk.
    bool (*visit)(void *context, const char *path, const struct vmfs_entry *entry);
    // A directory below the first cannot be listed, and the error says why. False ends the walk.
    bool (*skip)(void *context);
    void *context;
};

// `path` is normalized.
bool vmfs_walk(struct vmfs *vmfs, const char *path, const struct vmfs_visitor *visitor);
