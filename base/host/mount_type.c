// SPDX-License-Identifier: Apache-2.0
#include "base/host/mount_type.h"

#include <errno.h>
#include <fcntl.h>
#include <libmount/libmount.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"

#define ORIGINS "/run/lunfs-mounts"

// --- the table -----------------------------------------------------------------------------------

// libmount looks for the real name of /dev/root, if need be by probing every block device, and a
// LUN may be stalled. No caller needs that name.
static void hide_root_device(char *text)
{
    static const char device[] = " /dev/root ", other[] = " rootfs    ";
    for (char *at = text; (at = strstr(at, device)) != NULL;)
        at = mempcpy(at, other, strlen(other));
}

bool mount_table_open(struct mount_table *table, const char *path)
{
    CLEANUP_FREE char *text = NULL;
    size_t capacity = 0;
    mount_table_close(table);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    ssize_t length = getdelim(&text, &capacity, '\0', file);
    int error = ferror(file) ? errno : 0;
    (void)fclose(file);
    if (error == 0 && length > 0) {
        hide_root_device(text);
        file = fmemopen(text, (size_t)length, "r");
        table->entries = mnt_new_table();
        table->position = mnt_new_iter(MNT_ITER_FORWARD);
        CHECK(file != NULL && table->entries != NULL && table->position != NULL);
        error = -mnt_table_parse_stream(table->entries, file, "/"); // it resolves that name
        (void)fclose(file);
    }
    if (error != 0)
        mount_table_close(table);
    errno = error;
    return error == 0;
}

void mount_table_close(struct mount_table *table)
{
    mnt_free_iter(table->position);
    mnt_unref_table(table->entries);
    *table = (struct mount_table){.entries = NULL};
}

const struct mount_entry *mount_table_next(struct mount_table *table)
{
    struct libmnt_fs *found;
    if (table->entries == NULL || mnt_table_next_fs(table->entries, table->position, &found) != 0)
        return NULL;
    table->entry = (struct mount_entry){.source = mnt_fs_get_source(found) ?: "",
                                        .place = mnt_fs_get_target(found) ?: "",
                                        .type = mnt_fs_get_fstype(found) ?: "",
                                        .options = mnt_fs_get_options(found) ?: "",
                                        .id = mnt_fs_get_id(found),
                                        .device = mnt_fs_get_devno(found),
                                        .is_whole = strcmp(mnt_fs_get_root(found) ?: "", "/") == 0};
    return &table->entry;
}

bool mount_entry_is_lunfs(const struct mount_entry *entry)
{
    return strcmp(entry->type, FUSE_MOUNT_TYPE) == 0;
}

bool mount_has_option(const char *options, const char *name)
{
    return mnt_optstr_get_option(options, name, NULL, NULL) == 0;
}

// --- types ---------------------------------------------------------------------------------------

bool mount_type_is_foreign(const char *path)
{
    struct statx found;
    MOUNT_TABLE(mounts);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_MNT_ID, &found) != 0)
        return false;
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    for (const struct mount_entry *mount; (mount = mount_table_next(&mounts)) != NULL;) {
        if ((uint64_t)mount->id == found.stx_mnt_id)
            return !mount_entry_is_lunfs(mount);
    }
    return false;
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

// With `entry` it is added, else that of `directory` is removed. libmount locks the file.
static int update_user_table(const char *directory, struct libmnt_fs *entry)
{
    struct libmnt_update *update = mnt_new_update();
    CHECK(update != NULL);
    int result = mnt_update_set_fs(update, 0, entry == NULL ? directory : NULL, entry);
    if (result == 0)
        result = mnt_update_table(update, NULL);
    mnt_free_update(update);
    return result;
}

int mount_type_ask_for_helper(const char *device, const char *directory, bool is_left_to_mount)
{
    if (access("/sbin/umount.fuse.lunfs", X_OK) != 0)
        return 0;
    int result = update_user_table(directory, NULL);
    if (result != 0 || is_left_to_mount)
        return result;
    struct libmnt_fs *entry = mnt_new_fs();
    CHECK(entry != NULL && mnt_fs_set_source(entry, device) == 0 &&
          mnt_fs_set_target(entry, directory) == 0 && mnt_fs_set_attributes(entry, "lunfs") == 0);
    result = update_user_table(directory, entry);
    mnt_unref_fs(entry);
    return result;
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
                       const struct mount_entry *mount)
{
    char origin[PATH_MAX];
    TEXT(device, 16);
    text_add(&device, "%u", minor(mount->device));
    for (size_t i = 0; i < devices->count; i++) {
        char **known = &volumes->each[volumes->count - devices->count + i];
        if (strcmp(devices->each[i], device.bytes) != 0)
            continue;
        if (mount_type_read_origin(minor(mount->device), origin) &&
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
    MOUNT_TABLE(mounts);
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    for (const struct mount_entry *mount; (mount = mount_table_next(&mounts)) != NULL;) {
        if (mount_entry_is_lunfs(mount) && mount->is_whole)
            add_volume(volumes, &devices, mount);
    }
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
    bool is_volume = false, has_mount = false;
    MOUNT_TABLE(mounts);
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_MNT_ID, &found) != 0)
        return false;
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    for (const struct mount_entry *mount; (mount = mount_table_next(&mounts)) != NULL;) {
        has_mount |= path_is_below(mount->place, path);
        is_volume |= (uint64_t)mount->id == found.stx_mnt_id && mount_entry_is_lunfs(mount);
    }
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
