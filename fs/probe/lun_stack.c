// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/lun_stack.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "fs/protocol/run_lock.h"

enum { VALUE_BYTES = 256 };

// The first line of the attribute; false if it is missing or empty.
static bool read_attribute(const char *name, const char *attribute, char value[VALUE_BYTES])
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "/sys/class/block/%s/%s", name, attribute);
    FILE *file = fopen(path, "re");
    if (file == NULL || fgets(value, VALUE_BYTES, file) == NULL)
        value[0] = '\0';
    if (file != NULL)
        fclose(file);
    value[strcspn(value, "\n")] = '\0';
    return value[0] != '\0';
}

bool lun_stack_name(dev_t device, char name[LUN_NAME_BYTES])
{
    char link[64], target[PATH_MAX];
    snprintf(link, sizeof(link), "/sys/dev/block/%u:%u", major(device), minor(device));
    ssize_t length = readlink(link, target, sizeof(target) - 1);
    if (length <= 0)
        return false;
    target[length] = '\0';
    const char *slash = strrchr(target, '/');
    text_copy(name, LUN_NAME_BYTES, slash != NULL ? slash + 1 : target);
    return true;
}

void lun_stack_path(const char *directory, const char *name, char path[PATH_MAX])
{
    char map[VALUE_BYTES];
    if (read_attribute(name, "dm/name", map)) {
        snprintf(path, PATH_MAX, "%s/mapper/%s", directory, map);
        if (access(path, F_OK) == 0)
            return;
    }
    snprintf(path, PATH_MAX, "%s/%s", directory, name);
}

dev_t lun_stack_number(const char *path)
{
    struct stat status;
    bool is_device = strncmp(path, "/dev/", strlen("/dev/")) == 0 && stat(path, &status) == 0 &&
                     S_ISBLK(status.st_mode);
    return is_device ? status.st_rdev : 0;
}

void lun_stack_follow(dev_t device, const char *known, char path[PATH_MAX])
{
    char name[LUN_NAME_BYTES], map[VALUE_BYTES];
    dev_t named = device != 0 ? lun_stack_number(known) : 0;
    if (named != device && lun_stack_name(device, name) &&
        (named == 0 || read_attribute(name, "dm/name", map)))
        lun_stack_path("/dev", name, path);
    else
        text_copy(path, PATH_MAX, known);
}

// --- what is above it ------------------------------------------------------------------------

// `disk` is "." for the device itself, ".." for the disk of a partition.
static bool find_holder(const char *name, const char *disk, char holder[LUN_NAME_BYTES])
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "/sys/class/block/%s/%s/holders", name, disk);
    DIR *holders = opendir(path);
    if (holders == NULL)
        return false;
    const struct dirent *entry;
    while ((entry = readdir(holders)) != NULL && entry->d_name[0] == '.')
        ;
    if (entry != NULL)
        text_copy(holder, LUN_NAME_BYTES, entry->d_name);
    closedir(holders);
    return entry != NULL;
}

static FILE *open_udev_record(const char *name)
{
    char number[VALUE_BYTES], path[PATH_MAX];
    if (!read_attribute(name, "dev", number))
        return NULL;
    snprintf(path, sizeof(path), "/run/udev/data/b%s", number);
    return fopen(path, "re");
}

// The value 2 means that multipath-tools are still waiting for a second path.
static bool is_claimed_by_multipath(const char *name)
{
    char line[VALUE_BYTES];
    bool is_claimed = false;
    FILE *record = open_udev_record(name);
    if (record == NULL)
        return false;
    while (!is_claimed && fgets(line, sizeof(line), record) != NULL)
        is_claimed = strcmp(line, "E:DM_MULTIPATH_DEVICE_PATH=1\n") == 0 ||
                     strcmp(line, "E:DM_MULTIPATH_DEVICE_PATH=2\n") == 0;
    fclose(record);
    return is_claimed;
}

static bool is_multipath_map(const char *name)
{
    char uuid[VALUE_BYTES];
    return read_attribute(name, "dm/uuid", uuid) && strncmp(uuid, "mpath-", 6) == 0;
}

static void describe_holder(const char *holder, struct text *why)
{
    char path[PATH_MAX];
    lun_stack_path("/dev", holder, path);
    text_add(why,
             is_multipath_map(holder) ? "it is a path of the multipath map %s" : "it is part of %s",
             path);
}

static bool find_cover(const char *name, char holder[LUN_NAME_BYTES])
{
    char number[VALUE_BYTES];
    return find_holder(name, ".", holder) ||
           (read_attribute(name, "partition", number) && find_holder(name, "..", holder));
}

bool lun_stack_is_multipath_path(const char *name)
{
    char holder[LUN_NAME_BYTES];
    return find_cover(name, holder) ? is_multipath_map(holder) : is_claimed_by_multipath(name);
}

bool lun_stack_is_covered(const char *name, struct text *why)
{
    char holder[LUN_NAME_BYTES];
    if (find_cover(name, holder)) {
        if (why != NULL)
            describe_holder(holder, why);
        return true;
    }
    if (!is_claimed_by_multipath(name))
        return false;
    if (why != NULL)
        text_add(why, "it is a multipath path whose map does not exist yet (see multipath -ll)");
    return true;
}

bool lun_stack_is_unsettled(const char *name)
{
    FILE *record = open_udev_record(name);
    if (record != NULL)
        fclose(record);
    return record == NULL && access("/run/udev/control", F_OK) == 0;
}

// --- what is below it ------------------------------------------------------------------------

// Other programs serve ublk devices too. Ours have a record for udev (blockdev_node.h).
static bool is_export(const char *name)
{
    char record[PATH_MAX];
    snprintf(record, sizeof(record), RUN_DIRECTORY "/%.*s.udev", (int)strcspn(name, "p"), name);
    return strncmp(name, "lunfs", strlen("lunfs")) == 0 ||
           (strncmp(name, "ublkb", strlen("ublkb")) == 0 && access(record, F_OK) == 0);
}

bool lun_stack_is_guest_disk(const char *name)
{
    char file[VALUE_BYTES], path[PATH_MAX];
    if (is_export(name))
        return true;
    if (read_attribute(name, "loop/backing_file", file) ||
        read_attribute(name, "../loop/backing_file", file))
        return mount_type_is_below_volume(file);
    snprintf(path, sizeof(path), "/sys/class/block/%s/slaves", name);
    DIR *slaves = opendir(path);
    bool is_guests = false;
    for (const struct dirent *entry;
         slaves != NULL && !is_guests && (entry = readdir(slaves)) != NULL;)
        is_guests = entry->d_name[0] != '.' && lun_stack_is_guest_disk(entry->d_name);
    if (slaves != NULL)
        closedir(slaves);
    return is_guests;
}

static const char *const wwid_attributes[] = {"device/wwid", "wwid", "../device/wwid", "../wwid",
                                              NULL};

static void name_file(const struct stat *status, char value[VALUE_BYTES])
{
    snprintf(value, VALUE_BYTES, "inode %llu", (unsigned long long)status->st_ino);
}

static bool name_disk(const char *name, char value[VALUE_BYTES])
{
    struct stat backing;
    for (const char *const *attribute = wwid_attributes; *attribute != NULL; attribute++) {
        if (read_attribute(name, *attribute, value))
            return true;
    }
    if (!read_attribute(name, "loop/backing_file", value) &&
        !read_attribute(name, "../loop/backing_file", value)) // a virtio disk has no WWID
        return read_attribute(name, "serial", value) || read_attribute(name, "../serial", value);
    if (stat(value, &backing) != 0)
        return false;
    name_file(&backing, value);
    return true;
}

struct lun_names {
    char lowest[VALUE_BYTES];  // stands for all LUNs below a map, which come in any order
    char logical[VALUE_BYTES]; // the UUID of the uppermost logical volume
};

static void find_names(const char *name, struct lun_names *names)
{
    char value[VALUE_BYTES], path[PATH_MAX];
    if (name_disk(name, value) && (*names->lowest == '\0' || strcmp(value, names->lowest) < 0))
        text_copy(names->lowest, VALUE_BYTES, value);
    if (*names->logical == '\0' && read_attribute(name, "dm/uuid", value) &&
        strncmp(value, "LVM-", strlen("LVM-")) == 0)
        text_copy(names->logical, VALUE_BYTES, value);
    snprintf(path, sizeof(path), "/sys/class/block/%s/slaves", name);
    DIR *slaves = opendir(path);
    for (const struct dirent *entry; slaves != NULL && (entry = readdir(slaves)) != NULL;) {
        if (entry->d_name[0] != '.')
            find_names(entry->d_name, names);
    }
    if (slaves != NULL)
        closedir(slaves);
}

static void identify(const struct stat *status, struct text *identity)
{
    char name[LUN_NAME_BYTES];
    struct lun_names names = {};
    if (S_ISBLK(status->st_mode) && lun_stack_name(status->st_rdev, name))
        find_names(name, &names);
    else if (S_ISREG(status->st_mode))
        name_file(status, names.lowest);
    if (*names.lowest != '\0')
        text_add(identity, "%s%s", names.lowest, names.logical);
}

void lun_stack_identify(const char *path, struct text *identity)
{
    struct stat status;
    if (stat(path, &status) == 0)
        identify(&status, identity);
}

void lun_stack_identify_open(int descriptor, struct text *identity)
{
    struct stat status;
    if (fstat(descriptor, &status) == 0)
        identify(&status, identity);
}

bool lun_stack_is_same_lun(const char *name, const char *other)
{
    char one[VALUE_BYTES], two[VALUE_BYTES];
    for (const char *const *attribute = wwid_attributes; *attribute != NULL; attribute++) {
        if (read_attribute(name, *attribute, one) && read_attribute(other, *attribute, two))
            return strcmp(one, two) == 0;
    }
    return read_attribute(name, "loop/backing_file", one) &&
           read_attribute(other, "loop/backing_file", two) && strcmp(one, two) == 0;
}
