// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/node/mounts.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/paths.h"

enum { E2FSCK_CORRECTED = 3 };

bool csi_mounts_check_path(const char *path, const char *field, struct text *why)
{
    return (*path == '/' && strlen(path) < PATH_MAX) ||
           csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                    "the request needs an absolute %s of less than %d bytes", field, PATH_MAX);
}

static bool look_at(int directory, const char *path, struct csi_place *place, struct text *why)
{
    struct statx found;
    *place = (struct csi_place){.path = path, .state = CSI_PLACE_MISSING};
    if (statx(directory, path, AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH,
              STATX_TYPE | STATX_INO, &found) != 0) {
        // XFS after a shutdown, and the root of a mount that was deleted on another host
        if (errno == EIO || errno == ESTALE || errno == ENOTCONN)
            place->state = CSI_PLACE_MOUNTED;
        return errno == ENOENT || place->state == CSI_PLACE_MOUNTED ||
               csi_fail_errno(why, "cannot examine %s", path);
    }
    place->state =
        (found.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 ? CSI_PLACE_MOUNTED : CSI_PLACE_EMPTY;
    place->is_device = S_ISBLK(found.stx_mode);
    place->device = place->is_device ? makedev(found.stx_rdev_major, found.stx_rdev_minor)
                                     : makedev(found.stx_dev_major, found.stx_dev_minor);
    place->inode = found.stx_ino;
    return !S_ISLNK(found.stx_mode) ||
           csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "%s is a symbolic link", path);
}

bool csi_mounts_look(const char *path, struct csi_place *place, struct text *why)
{
    return look_at(AT_FDCWD, path, place, why);
}

// The number of a device may be another's by now, but its node has then been removed.
bool csi_mounts_is_dead(const struct csi_place *place)
{
    struct statx found;
    if (statx(AT_FDCWD, place->path, AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &found) != 0 ||
        found.stx_nlink == 0)
        return true;
    return major(place->device) != 0 &&
           access(csi_text("/sys/dev/block/%u:%u", major(place->device), minor(place->device)),
                  F_OK) != 0;
}

bool csi_mounts_remove(const char *path, struct text *why)
{
    struct csi_place place;
    while (csi_mounts_look(path, &place, why)) {
        if (place.state != CSI_PLACE_MOUNTED)
            return true;
        if (umount2(path, UMOUNT_NOFOLLOW) != 0)
            return csi_fail_errno(why, "cannot unmount %s", path);
    }
    return false;
}

// Another namespace may have a private copy of the mount, which ends only with its mount point.
// That is replaced in one step: kubelet does not unstage a block claim whose path is missing.
bool csi_mounts_remove_everywhere(const char *path, struct text *why)
{
    struct stat status;
    const char *fresh = csi_text("%s~", path);
    if (!csi_mounts_remove(path, why))
        return false;
    if (stat(path, &status) == 0 && (mkdir(fresh, status.st_mode) == 0 || errno == EEXIST) &&
        rename(fresh, path) != 0)
        rmdir(fresh);
    return true;
}

static bool look_past_dead(const char *path, struct csi_place *place, struct text *why)
{
    return csi_mounts_look(path, place, why) &&
           (place->state != CSI_PLACE_MOUNTED || !csi_mounts_is_dead(place) ||
            (csi_mounts_remove(path, why) && csi_mounts_look(path, place, why)));
}

// --- options -------------------------------------------------------------------------------------

// These belong to a mount. All others belong to a file system.
static const struct {
    const char *name;
    uint64_t set, cleared;
} attributes[] = {
    {"defaults", 0, 0},
    {"rw", 0, 0},
    {"_netdev", 0, 0},
    {"ro", MOUNT_ATTR_RDONLY, 0},
    {"nosuid", MOUNT_ATTR_NOSUID, 0},
    {"nodev", MOUNT_ATTR_NODEV, 0},
    {"noexec", MOUNT_ATTR_NOEXEC, 0},
    {"nodiratime", MOUNT_ATTR_NODIRATIME, 0},
    {"noatime", MOUNT_ATTR_NOATIME, MOUNT_ATTR__ATIME},
    {"relatime", MOUNT_ATTR_RELATIME, MOUNT_ATTR__ATIME},
    {"strictatime", MOUNT_ATTR_STRICTATIME, MOUNT_ATTR__ATIME},
};

static bool take_attribute(const char *word, struct mount_attr *wanted)
{
    for (size_t i = 0; i < sizeof(attributes) / sizeof(*attributes); i++) {
        if (strcmp(word, attributes[i].name) != 0)
            continue;
        wanted->attr_set = (wanted->attr_set & ~attributes[i].cleared) | attributes[i].set;
        wanted->attr_clr |= attributes[i].cleared;
        return true;
    }
    return false;
}

static struct mount_attr split_options(const Mounting *options, struct paths *others)
{
    struct mount_attr wanted = {.attr_set = 0};
    for (size_t i = 0; options != NULL && i < options->n_mount_flags; i++) {
        char *rest = csi_text("%s", options->mount_flags[i]);
        for (const char *word; (word = strsep(&rest, ", \t\r\n")) != NULL;) {
            if (*word != '\0' && !take_attribute(word, &wanted))
                paths_add(others, word);
        }
    }
    return wanted;
}

// --- mounting ------------------------------------------------------------------------------------

static bool attach(int mount, const char *path, struct text *why)
{
    return (mount >= 0 && move_mount(mount, "", AT_FDCWD, path, MOVE_MOUNT_F_EMPTY_PATH) == 0) ||
           csi_fail_errno(why, "cannot mount at %s", path);
}

// A clone has the UUID of its source, which XFS refuses by default. The options of a class come
// last, so `nodiscard` there wins.
static bool configure(int system, const char *device, enum csi_kind kind, const Mounting *options,
                      struct text *why)
{
    CLEANUP_PATHS struct paths words = {.count = 0};
    paths_add(&words, csi_text("source=%s", device));
    paths_add(&words, kind == CSI_XFS ? "nouuid" : "errors=remount-ro");
    paths_add(&words, "discard");
    split_options(options, &words);
    for (size_t i = 0; i < words.count; i++) {
        char *value = words.each[i];
        const char *name = strsep(&value, "=");
        if (fsconfig(system, value != NULL ? FSCONFIG_SET_STRING : FSCONFIG_SET_FLAG, name, value,
                     0) != 0)
            return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "%s refuses the mount option '%s'",
                            csi_kind_name(kind), name);
    }
    return true;
}

// It may still be mounted in another namespace, and is then in order.
static bool check_ext4(const char *device, struct text *why)
{
    int alone = open(device, O_RDONLY | O_EXCL | O_CLOEXEC);
    cleanup_close_descriptor(&alone);
    return alone < 0 || csi_run(CHILD_ARGUMENTS("e2fsck", "-p", device), E2FSCK_CORRECTED, why);
}

bool csi_mounts_stage(const char *device, enum csi_kind kind, const Mounting *options,
                      const char *path, struct text *why)
{
    struct csi_place source, place;
    if (!csi_mounts_look(device, &source, why) || !look_past_dead(path, &place, why))
        return false;
    if (place.state == CSI_PLACE_MOUNTED)
        return place.device == source.device ||
               csi_fail(why, GRPC_STATUS_ALREADY_EXISTS, "something else is mounted at %s", path);
    CLEANUP_CLOSE int system = fsopen(csi_kind_name(kind), FSOPEN_CLOEXEC);
    if (system < 0)
        return csi_fail_errno(why, "this host cannot mount %s", csi_kind_name(kind));
    if (!configure(system, device, kind, options, why) ||
        (kind == CSI_EXT4 && !check_ext4(device, why)))
        return false;
    if (fsconfig(system, FSCONFIG_CMD_CREATE, NULL, NULL, 0) != 0)
        return csi_fail_errno(why, "cannot mount the %s on %s (see the kernel's log)",
                              csi_kind_name(kind), device);
    CLEANUP_CLOSE int mount = fsmount(system, FSMOUNT_CLOEXEC, 0);
    return attach(mount, path, why);
}

// The flags of statvfs that a request decides. The others come from the volume's mount, and may
// have changed there since the first call.
static unsigned long requested_flags(const struct mount_attr *asked)
{
    return ST_RDONLY | ((asked->attr_set & MOUNT_ATTR_NOSUID) != 0 ? ST_NOSUID : 0) |
           ((asked->attr_set & MOUNT_ATTR_NODEV) != 0 ? ST_NODEV : 0) |
           ((asked->attr_set & MOUNT_ATTR_NOEXEC) != 0 ? ST_NOEXEC : 0) |
           ((asked->attr_set & MOUNT_ATTR_NODIRATIME) != 0 ? ST_NODIRATIME : 0) |
           ((asked->attr_clr & MOUNT_ATTR__ATIME) != 0 ? ST_NOATIME | ST_RELATIME : 0);
}

static bool check_same(int mount, unsigned long flags, const struct csi_place *source,
                       const struct csi_place *place, struct text *why)
{
    struct statvfs wanted, found;
    if (place->device != source->device || place->inode != source->inode)
        return csi_fail(why, GRPC_STATUS_ALREADY_EXISTS, "something else is mounted at %s",
                        place->path);
    if (fstatvfs(mount, &wanted) != 0 || statvfs(place->path, &found) != 0)
        return csi_fail_errno(why, "cannot examine %s", place->path);
    return ((wanted.f_flag ^ found.f_flag) & flags) == 0 ||
           csi_fail(why, GRPC_STATUS_ALREADY_EXISTS, "the claim is mounted at %s with other flags",
                    place->path);
}

// Without MS_PRIVATE it would be a peer of the volume's mount, and each later mount would visit it.
bool csi_mounts_bind(int source, enum csi_kind kind, const Mounting *options, bool is_read_only,
                     const char *path, struct text *why)
{
    struct csi_place from, place;
    CLEANUP_PATHS struct paths others = {.count = 0};
    struct mount_attr wanted = split_options(options, &others);
    wanted.attr_set |= is_read_only ? MOUNT_ATTR_RDONLY : 0;
    wanted.propagation = MS_PRIVATE;
    if (kind == CSI_DIRECTORY && others.count > 0)
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT,
                        "a shared file system does not have the mount option '%.*s'",
                        (int)strcspn(others.each[0], "="), others.each[0]);
    if (!look_at(source, "", &from, why) || !look_past_dead(path, &place, why))
        return false;
    CLEANUP_CLOSE int mount =
        open_tree(source, "", OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH);
    if (mount < 0 || mount_setattr(mount, "", AT_EMPTY_PATH, &wanted, sizeof(wanted)) != 0)
        return csi_fail_errno(why, "cannot make a bind mount for %s", path);
    if (place.state == CSI_PLACE_MOUNTED)
        return check_same(mount, requested_flags(&wanted), &from, &place, why);
    if (place.state == CSI_PLACE_MISSING &&
        (from.is_device ? mknod(path, S_IFREG, 0) : mkdir(path, 0)) != 0)
        return csi_fail_errno(why, "cannot create %s", path);
    return attach(mount, path, why);
}
