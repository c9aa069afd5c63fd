// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/doctor/config_replace.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"

enum { BACKUPS_MAX = 1000 };

static bool copy_xattrs(const char *from, int to)
{
    CLEANUP_FREE char *names = memory_new(XATTR_LIST_MAX);
    CLEANUP_FREE char *value = memory_new(XATTR_SIZE_MAX);
    ssize_t length = listxattr(from, names, XATTR_LIST_MAX);
    // The new file may have inherited an ACL from its directory.
    fremovexattr(to, "system.posix_acl_access");
    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(names + at) + 1) {
        ssize_t bytes = getxattr(from, names + at, value, XATTR_SIZE_MAX);
        if (bytes < 0 || fsetxattr(to, names + at, value, (size_t)bytes, 0) != 0)
            return false;
    }
    return true;
}

static bool copy_attributes(const char *from, int to)
{
    struct stat old;
    return stat(from, &old) == 0 && fchown(to, old.st_uid, old.st_gid) == 0 &&
           copy_xattrs(from, to) && fchmod(to, old.st_mode & ALLPERMS) == 0;
}

static bool write_all(int descriptor, const char *content)
{
    for (size_t left = strlen(content); left > 0;) {
        ssize_t written = write(descriptor, content, left);
        if (written < 0)
            return false;
        content += written;
        left -= (size_t)written;
    }
    return true;
}

// A second name for the old file keeps its content and all of its attributes.
static bool make_backup(const char *path, char backup[PATH_MAX])
{
    for (int i = 0; i < BACKUPS_MAX; i++) {
        struct text name;
        text_init(&name, backup, PATH_MAX);
        text_add(&name, "%s.lunfs-backup", path);
        if (i > 0)
            text_add(&name, ".%d", i);
        if (link(path, backup) == 0)
            return true;
        if (errno != EEXIST)
            break;
    }
    backup[0] = '\0';
    return false;
}

static void sync_parent(char *path)
{
    CLEANUP_CLOSE int directory = open(dirname(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory >= 0)
        fsync(directory);
}

bool config_replace(const char *path, const char *content, char backup[PATH_MAX], struct text *why)
{
    char real[PATH_MAX];
    bool exists = realpath(path, real) != NULL;
    if (!exists)
        text_copy(real, sizeof(real), path);
    backup[0] = '\0';
    TEXT(temporary, PATH_MAX);
    text_add(&temporary, "%s.lunfs-XXXXXX", real);
    CLEANUP_CLOSE int descriptor = mkostemp(temporary.bytes, O_CLOEXEC);
    if (descriptor >= 0 && write_all(descriptor, content) &&
        (!exists || copy_attributes(real, descriptor)) && fsync(descriptor) == 0 &&
        (!exists || make_backup(real, backup)) && rename(temporary.bytes, real) == 0) {
        sync_parent(real);
        return true;
    }
    text_add(why, "cannot replace %s: %s", real, strerror(errno));
    if (descriptor >= 0)
        unlink(temporary.bytes);
    if (backup[0] != '\0')
        unlink(backup);
    return false;
}
