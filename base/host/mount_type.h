// SPDX-License-Identifier: Apache-2.0
// What kind of file system has a file, by the kernel's table: a daemon that is slow or dead changes
// nothing in the answer.
#pragma once

#include <limits.h>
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

// The kernel's table does not tell a volume's own mount point from its bind mounts, which can
// outlast it. So that is recorded, by the number of the FUSE connection: its minor device number.
void mount_type_record_origin(unsigned connection, const char *directory);
bool mount_type_read_origin(unsigned connection, char directory[PATH_MAX]);

// A mount of a volume, or of a part of one.
struct lunfs_mount {
    unsigned connection;
    bool is_whole;
    char place[PATH_MAX], source[PATH_MAX];
};

// Reads a line of /proc/PID/mountinfo. False if it is about another kind of file system.
bool mount_type_parse(const char *line, struct lunfs_mount *mount);
