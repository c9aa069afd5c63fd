// SPDX-License-Identifier: Apache-2.0
// A bind mount keeps a volume and its daemon alive after the volume's own mount point is unmounted.
// These find such a mount, in any mount namespace that has a process, and undo that unmount.
#pragma once

#include <stdint.h>

#include "base/host/mount_type.h"

struct text;

// Both add its place to `where`: "/srv/data", or "/data of process 712" in another namespace.
bool bind_mount_find_of_connection(unsigned connection, struct text *where);
// For the volume on `device` that its daemon has mounted at `directory`.
bool bind_mount_find_of_origin(const char *device, const char *directory, struct text *where);

// Mounts the file system of the volume's running daemon at `directory` again, with these MS_ flags.
// Needs Linux 5.15. 0 or -errno; -ENOTCONN if its last mount has gone meanwhile.
int bind_mount_restore_origin(const uint8_t volume_id[16], const char *device,
                              const char *directory, unsigned long flags);
