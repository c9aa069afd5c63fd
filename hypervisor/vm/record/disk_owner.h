// SPDX-License-Identifier: Apache-2.0
// Which VM has had a disk's file last: an extended attribute that only root can set or read. It
// names the file itself too, so it says nothing about a copy (rule 100).
#pragma once

#include <stdbool.h>

#include "fs/protocol/persistent_id.h"

struct disk_owner {
    char vm[PERSISTENT_ID_BYTES], disk[PERSISTENT_ID_BYTES];
};

// False if the file has no owner.
bool disk_owner_read(const char *path, struct disk_owner *owner);
// Does nothing where it cannot, as for a user or on a full volume.
void disk_owner_write(const char *path, const char *vm, const char *disk);
// The same for a file that may have no name yet.
void disk_owner_write_open(int file, const char *vm, const char *disk);
bool disk_owner_remove(const char *path); // false with errno
