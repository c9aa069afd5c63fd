// SPDX-License-Identifier: Apache-2.0
// What kind of file system has a file, by the kernel's table: a daemon that is slow or dead changes
// nothing in the answer.
#pragma once

#include <stdbool.h>

struct paths;

#define FUSE_MOUNT_TYPE "fuse.lunfs"

// It is there, and certainly on no lunfs volume.
bool mount_type_is_foreign(const char *path);
// Adds where volumes are mounted: each once, and only as a whole.
void mount_type_list_volumes(struct paths *volumes);
// Adds the one of these that has `path`, if any. Asks no daemon, since one may be suspended.
void mount_type_find_volume(const char *path, struct paths *volumes);
// Whether `path` begins with the mount point of a volume and a slash. Touches no file.
bool mount_type_is_below_volume(const char *path);
// Whether `path`, which is absolute and has no links, is on a volume with no mount below it.
bool mount_type_is_volume_throughout(const char *path);
