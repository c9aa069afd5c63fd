// SPDX-License-Identifier: Apache-2.0
// The kernel's table of mounts, and what kind of file system has a file by that table: a daemon
// that is slow or dead changes nothing in the answer. Its users link -lmount.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

struct libmnt_iter;
struct libmnt_table;
struct paths;

#define FUSE_MOUNT_TYPE "fuse.lunfs"
#define MOUNT_TABLE_OWN "/proc/self/mountinfo"

// --- the table -----------------------------------------------------------------------------------

// Its strings are never NULL, and last as long as the table.
struct mount_entry {
    const char *source, *place, *type, *options;
    // These three are zero in fstab.
    int id;
    dev_t device;
    bool is_whole; // all of the file system is mounted here, not a part
};

struct mount_table {
    struct libmnt_table *entries;
    struct libmnt_iter *position;
    struct mount_entry entry;
};

void mount_table_close(struct mount_table *table);
#define MOUNT_TABLE(name)                                                                          \
    __attribute__((cleanup(mount_table_close))) struct mount_table name = {.entries = NULL}

// Reads a process's mountinfo, or fstab, and touches no path or device that is named in it. After a
// failure, which sets errno, the table is empty.
bool mount_table_open(struct mount_table *table, const char *path);
// The next entry in the order of the file, until the next call. NULL at the end.
const struct mount_entry *mount_table_next(struct mount_table *table);
bool mount_entry_is_lunfs(const struct mount_entry *entry);
bool mount_has_option(const char *options, const char *name);

// --- types ---------------------------------------------------------------------------------------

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

// umount(8) takes a mount that is not in /run/mount/utab for a plain "fuse" one. It then skips
// umount.fuse.lunfs, and returns while the daemon is still writing. This replaces the directory's
// entry. `is_left_to_mount`: it only removes a stale one, because mount(8) will add its own, as it
// does for _netdev. Does nothing if the helper is not installed. 0 or a negative errno.
int mount_type_ask_for_helper(const char *device, const char *directory, bool is_left_to_mount);
