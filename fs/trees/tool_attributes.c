// SPDX-License-Identifier: Apache-2.0
#include "fs/trees/tool_attributes.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/protocol/copying/left_out.h"
#include "fs/trees/tool_path.h"

#define BACKUP_MARK_NAME "trusted.lunvm.backup-job"

enum { WRITE_BITS = S_IWUSR | S_IWGRP | S_IWOTH };

static bool is_absent(void)
{
    return errno == ENODATA || errno == EOPNOTSUPP;
}

// --- access --------------------------------------------------------------------------------------

int tool_attributes_read_access(int file, const struct stat *status, struct tool_access *access)
{
    uint8_t value[ACL_VALUE_BYTES_MAX];
    access->uid = status->st_uid;
    access->gid = status->st_gid;
    access->mode = status->st_mode;
    access->acl.count = 0;
    ssize_t size = getxattr(tool_path_of_fd(file).bytes, ACL_ACCESS_NAME, value, sizeof(value));
    if (size < 0)
        return is_absent() ? 0 : -1;
    errno = -acl_decode(value, (size_t)size, &access->acl);
    if (errno != 0)
        return -1;
    if (access->acl.count > 0) // a chmod may have come between the two looks
        access->mode = acl_to_mode(&access->acl, access->mode);
    return 0;
}

static int set_owner(int file, struct tool_access *access)
{
    struct stat now;
    if (fchownat(file, "", access->uid, access->gid, AT_EMPTY_PATH) == 0)
        return 0;
    if (errno != EPERM)
        return -1;
    if (fchownat(file, "", (uid_t)-1, access->gid, AT_EMPTY_PATH) != 0 && errno != EPERM)
        return -1;
    if (fstat(file, &now) != 0)
        return -1;
    tool_access_change_owner(access, now.st_uid, now.st_gid);
    return 0;
}

// The ACL comes first: without it, its mask would count as the owning group's permissions.
static int set_permissions(int file, const struct tool_access *access)
{
    uint8_t value[ACL_VALUE_BYTES_MAX];
    struct tool_path_of_fd path = tool_path_of_fd(file);
    if (S_ISLNK(access->mode))
        return 0;
    if (access->acl.count > 0 &&
        setxattr(path.bytes, ACL_ACCESS_NAME, value, acl_encode(&access->acl, value), 0) != 0)
        return -1;
    return chmod(path.bytes, access->mode & 07777);
}

static int drop_acl(int file, const char *name)
{
    return removexattr(tool_path_of_fd(file).bytes, name) == 0 || is_absent() ? 0 : -1;
}

int tool_attributes_drop_acls(int file, bool is_directory)
{
    if (drop_acl(file, ACL_ACCESS_NAME) != 0)
        return -1;
    return is_directory ? drop_acl(file, ACL_DEFAULT_NAME) : 0;
}

// --- extended attributes -------------------------------------------------------------------------

static bool has_prefix(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

// Only a privileged caller can set security.*, and a copy without them grants less.
static int copy_xattr(int from, int to, const char *name)
{
    CLEANUP_FREE char *value = memory_resize(NULL, XATTR_SIZE_MAX, 1);
    ssize_t size = getxattr(tool_path_of_fd(from).bytes, name, value, XATTR_SIZE_MAX);
    if (size < 0)
        return errno == ENODATA ? 0 : -1;
    if (setxattr(tool_path_of_fd(to).bytes, name, value, (size_t)size, 0) == 0)
        return 0;
    bool is_security = has_prefix(name, "security.");
    return is_security && geteuid() != 0 && (errno == EPERM || errno == EACCES) ? 0 : -1;
}

static bool is_not_access_acl(const char *name)
{
    return strcmp(name, ACL_ACCESS_NAME) != 0;
}

// lunvm records in such attributes which outside files a VM may use. One that was revoked stays so.
static bool is_not_acl_or_grant(const char *name)
{
    return !has_prefix(name, "system.") && !has_prefix(name, "trusted.lunvm.grant.");
}

// Nor does a revert change whether a VM needs backups. A replica that is promoted has no mark yet.
static bool is_not_acl_grant_or_mark(const char *name)
{
    return is_not_acl_or_grant(name) && strcmp(name, BACKUP_MARK_NAME) != 0;
}

static bool grants_nothing(const char *name)
{
    return has_prefix(name, "user.") || has_prefix(name, "trusted.");
}

static int copy_xattrs(int from, int to, bool (*is_wanted)(const char *name))
{
    CLEANUP_FREE char *names = memory_resize(NULL, XATTR_LIST_MAX, 1);
    ssize_t size = listxattr(tool_path_of_fd(from).bytes, names, XATTR_LIST_MAX);
    if (size < 0)
        return errno == EOPNOTSUPP ? 0 : -1;
    for (const char *name = names; name < names + size; name += strlen(name) + 1) {
        if (is_wanted(name) && !left_out_is_attribute(name) && copy_xattr(from, to, name) != 0)
            return -1;
    }
    return 0;
}

// --- all of them ---------------------------------------------------------------------------------

// A change of owner removes capabilities and set-id bits, and the final mode may forbid setting
// extended attributes: hence this order.
int tool_attributes_give(int from, int to, struct tool_access *access)
{
    if (set_owner(to, access) != 0 || copy_xattrs(from, to, is_not_access_acl) != 0)
        return -1;
    return set_permissions(to, access);
}

int tool_attributes_inherit(int from, int to, struct tool_access *access)
{
    if (set_owner(to, access) != 0 || copy_xattrs(from, to, grants_nothing) != 0)
        return -1;
    return set_permissions(to, access);
}

int tool_attributes_copy(int from, const struct stat *status, int to)
{
    struct tool_access access;
    if (tool_attributes_read_access(from, status, &access) != 0)
        return -1;
    return tool_attributes_give(from, to, &access);
}

// Removing an ACL leaves its mask as the group's permissions, so the mode is set before that.
int tool_attributes_update(int from, int to, const struct tool_access *access)
{
    bool has_mark = getxattr(tool_path_of_fd(to).bytes, BACKUP_MARK_NAME, NULL, 0) >= 0;
    if (copy_xattrs(from, to, has_mark ? is_not_acl_grant_or_mark : is_not_acl_or_grant) != 0 ||
        set_permissions(to, access) != 0)
        return -1;
    return access->acl.count == 0 ? drop_acl(to, ACL_ACCESS_NAME) : 0;
}

int tool_attributes_set_times(int file, const struct stat *status)
{
    const struct timespec times[2] = {status->st_atim, status->st_mtim};
    return utimensat(AT_FDCWD, tool_path_of_fd(file).bytes, times, 0);
}

// --- files of snapshots --------------------------------------------------------------------------

int tool_attributes_protect(int file)
{
    struct stat status;
    char bits[8];
    if (ioctl(file, FS_IOC_SETFLAGS, &(int){FS_IMMUTABLE_FL}) == 0)
        return 0;
    if ((errno != EPERM && errno != EOPNOTSUPP) || fstat(file, &status) != 0)
        return -1;
    mode_t mode = status.st_mode & 07777;
    int length = snprintf(bits, sizeof(bits), "%o", mode & WRITE_BITS);
    if ((mode & S_IWUSR) == 0 && fchmod(file, mode | S_IWUSR) != 0) // to set the attribute
        return -1;
    if (fsetxattr(file, LEFT_OUT_WRITE_BITS, bits, (size_t)length, 0) != 0)
        return -1;
    return fchmod(file, mode & ~(mode_t)WRITE_BITS);
}

int tool_attributes_noted_write_bits(int file)
{
    char bits[8] = {0};
    if (fgetxattr(file, LEFT_OUT_WRITE_BITS, bits, sizeof(bits) - 1) <= 0)
        return -1;
    return (int)(strtoul(bits, NULL, 8) & WRITE_BITS);
}
