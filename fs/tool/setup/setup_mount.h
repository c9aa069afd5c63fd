// SPDX-License-Identifier: Apache-2.0
// The mount point, and mounting the volume there.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct fstab_entry;
struct setup;
struct setup_volume;

// The name under which the kernel will list a mount at `given`, which need not exist yet.
bool setup_mount_resolve(const char *given, char directory[PATH_MAX]);
// Whether this host's daemon for the volume serves `directory`, or is waiting to.
bool setup_mount_is_started(const struct setup_volume *volume, const char *directory);
// Fails if a mount at `directory` would hide something, or the volume is mounted elsewhere.
bool setup_mount_check(const struct setup_volume *volume, const char *directory);
// Starts the mount, through systemd where there is one. With `waits` it returns once the volume is
// mounted; without, the mount completes in the background when the cluster has quorum.
bool setup_mount_start(struct setup *setup, const struct setup_volume *volume,
                       const struct fstab_entry *entry, const char *directory, bool waits);
