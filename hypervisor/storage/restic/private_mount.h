// SPDX-License-Identifier: Apache-2.0
// A mount point that only this process and its children see, with the child that serves it. However
// the process ends, no mount stays behind.
#pragma once

#include "base/host/child.h"

enum { PRIVATE_MOUNT_BYTES = 64 };

// Zeroed: there is none.
struct private_mount {
    char path[PRIVATE_MOUNT_BYTES];
    struct child server;
};

// Gives the process a mount namespace, which follows the host's, and makes the empty directory.
// `name` tells mounts apart that exist at once. The process has one thread. False with one sentence
// in `why`.
bool private_mount_prepare(struct private_mount *own, const char *name, struct text *why);
// Mounts a read-only FUSE file system there. Returns its device, or -1 with one sentence in `why`.
int private_mount_fuse(const struct private_mount *own, struct text *why);
// Kills the server, and unmounts.
void private_mount_close(struct private_mount *own);
#define CLEANUP_MOUNT __attribute__((cleanup(private_mount_close)))
