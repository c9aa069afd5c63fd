// SPDX-License-Identifier: Apache-2.0
#include "base/host/mount_type.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"

#define ORIGINS "/run/lunfs-mounts"

// proc(5): a line begins with the mount's number; the type follows a hyphen; blanks in names are
// escaped.
bool mount_type_is_foreign(const char *path)
{
    struct statx found;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_MNT_ID, &found) != 0)
        return false;
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    if (mounts == NULL)
        return false;
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    bool is_foreign = false;
    while (!is_foreign && getline(&line, &capacity, mounts) > 0)
        is_foreign = strtoull(line, NULL, 10) == found.stx_mnt_id &&
                     strstr(line, " - " FUSE_MOUNT_TYPE " ") == NULL;
    fclose(mounts);
    return is_foreign;
}

// \040 and its kin, in place.
static void unescape(char *path)
{
    char *to = path;
    for (const char *from = path; *from != '\0'; from++) {
        bool is_escape = from[0] == '\\' && strspn(from + 1, "01234567") >= 3;
        *to++ = is_escape ? (char)((from[1] & 3) << 6 | (from[2] & 7) << 3 | (from[3] & 7)) : *from;
        from += is_escape ? 3 : 0;
    }
    *to = '\0';
}

// Behind the mount's number and its parent's: the device, what of it is mounted, and where.
bool mount_type_parse(const char *line, struct lunfs_mount *mount)
{
    char device[32], root[PATH_MAX];
    const char *type = strstr(line, " - " FUSE_MOUNT_TYPE " ");
    if (type == NULL ||
        sscanf(line, "%*s %*s %*[0-9]:%31s %4095s %4095s", device, root, mount->place) != 3 ||
        sscanf(type, " - %*s %4095s", mount->source) != 1)
        return false;
    mount->connection = (unsigned)strtoul(device, NULL, 10);
    mount->is_whole = strcmp(root, "/") == 0;
    unescape(mount->place);
    unescape(mount->source);
    return true;
}

void mount_type_record_origin(unsigned connection, const char *directory)
{
    TEXT(link, sizeof(ORIGINS) + 16);
    text_add(&link, ORIGINS "/%u", connection);
    if (mkdir(ORIGINS, 0755) == 0)
        chmod(ORIGINS, 0755);
    unlink(link.bytes);
    (void)!symlink(directory, link.bytes); // without it, the first of the mounts counts
}

bool mount_type_read_origin(unsigned connection, char directory[PATH_MAX])
{
    TEXT(link, sizeof(ORIGINS) + 16);
    text_add(&link, ORIGINS "/%u", connection);
    ssize_t length = readlink(link.bytes, directory, PATH_MAX - 1);
    directory[length > 0 ? length : 0] = '\0';
    return length > 0;
}

// `devices` has an entry for each of the last `volumes`.
static void add_volume(struct paths *volumes, struct paths *devices,
                       const struct lunfs_mount *mount)
{
    char origin[PATH_MAX];
    TEXT(device, 16);
    text_add(&device, "%u", mount->connection);
    for (size_t i = 0; i < devices->count; i++) {
        char **known = &volumes->each[volumes->count - devices->count + i];
        if (strcmp(devices->each[i], device.bytes) != 0)
            continue;
        if (mount_type_read_origin(mount->connection, origin) &&
            strcmp(origin, mount->place) == 0) {
            free(*known);
            *known = memcpy(memory_new(strlen(origin) + 1), origin, strlen(origin));
        }
        return;
    }
    paths_add(devices, device.bytes);
    paths_add(volumes, mount->place);
}

void mount_type_list_volumes(struct paths *volumes)
{
    CLEANUP_PATHS struct paths devices = {.count = 0};
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    if (mounts == NULL)
        return;
    while (getline(&line, &capacity, mounts) > 0) {
        struct lunfs_mount mount;
        if (mount_type_parse(line, &mount) && mount.is_whole)
            add_volume(volumes, &devices, &mount);
    }
    fclose(mounts);
}

void mount_type_find_volume(const char *path, struct paths *volumes)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    struct statx file, root;
    mount_type_list_volumes(&all);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW, 0, &file) != 0)
        return;
    for (size_t i = 0; i < all.count; i++) {
        if (statx(AT_FDCWD, all.each[i], AT_STATX_DONT_SYNC, 0, &root) == 0 &&
            root.stx_dev_major == file.stx_dev_major && root.stx_dev_minor == file.stx_dev_minor)
            paths_add(volumes, all.each[i]);
    }
}

bool mount_type_is_volume_throughout(const char *path)
{
    struct statx found;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_MNT_ID, &found) != 0)
        return false;
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    if (mounts == NULL)
        return false;
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    bool is_volume = false, has_mount = false;
    while (getline(&line, &capacity, mounts) > 0) {
        char place[PATH_MAX] = "";
        sscanf(line, "%*s %*s %*s %*s %4095s", place);
        unescape(place);
        has_mount |= path_is_below(place, path);
        is_volume |= strtoull(line, NULL, 10) == found.stx_mnt_id &&
                     strstr(line, " - " FUSE_MOUNT_TYPE " ") != NULL;
    }
    fclose(mounts);
    return is_volume && !has_mount;
}

bool mount_type_is_below_volume(const char *path)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (path_is_below(path, volumes.each[i]))
            return true;
    }
    return false;
}
