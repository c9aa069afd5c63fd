// SPDX-License-Identifier: Apache-2.0
// A directory that is being made, or removed, is .NAME.partial. What a crash leaves there goes with
// the next try.
#include "hypervisor/vm/machine_files.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <linux/fs.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/base/cleanup.h"
#include "fs/base/text.h"

static bool fail(struct text *why, const char *path)
{
    text_add(why, "%s: %s", path, strerror(errno));
    return false;
}

// --- directories ---------------------------------------------------------------------------------

static void name_partial(const char *target, struct text *partial)
{
    size_t length = strlen(target);
    while (length > 1 && target[length - 1] == '/')
        length--;
    size_t name = length;
    while (name > 0 && target[name - 1] != '/')
        name--;
    text_add(partial, "%.*s.%.*s.partial", (int)name, target, (int)(length - name), target + name);
}

bool machine_file_remove(const char *path)
{
    if (remove(path) == 0 || errno == ENOENT)
        return true;
    if (errno != EPERM || strstr(path, "/" MACHINE_SNAPSHOTS "/") == NULL)
        return false;
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    return file >= 0 && ioctl(file, FS_IOC_SETFLAGS, &(long){0}) == 0 && remove(path) == 0;
}

static int remove_entry(const char *path, const struct stat *found, int kind, struct FTW *place)
{
    (void)found;
    (void)kind;
    (void)place;
    return machine_file_remove(path) ? 0 : -1;
}

static bool throw_away(const char *directory, struct text *why)
{
    return nftw(directory, remove_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) == 0 ||
           errno == ENOENT || fail(why, directory);
}

static bool has_parent(const char *partial, struct text *why)
{
    char parent[PATH_MAX];
    text_copy(parent, sizeof(parent), partial);
    return access(dirname(parent), F_OK) == 0 || fail(why, parent);
}

bool machine_directory_make(const char *target,
                            bool (*fill)(void *context, const char *partial, struct text *why),
                            void *context, struct text *why)
{
    TEXT(partial, PATH_MAX + 16);
    TEXT(ignored, 2 * PATH_MAX);
    struct stat found;
    if (lstat(target, &found) == 0) {
        errno = EEXIST;
        return fail(why, target);
    }
    name_partial(target, &partial);
    if (!has_parent(partial.bytes, why))
        return false;
    bool is_made = throw_away(partial.bytes, why) && fill(context, partial.bytes, why);
    if (is_made && renameat2(AT_FDCWD, partial.bytes, AT_FDCWD, target, RENAME_NOREPLACE) != 0)
        is_made = fail(why, target);
    if (!is_made)
        throw_away(partial.bytes, &ignored);
    return is_made;
}

bool machine_directory_remove(const char *directory, struct text *why)
{
    TEXT(partial, PATH_MAX + 16);
    name_partial(directory, &partial);
    if (!throw_away(partial.bytes, why))
        return false;
    if (rename(directory, partial.bytes) != 0)
        return fail(why, directory);
    return throw_away(partial.bytes, why);
}

// --- files ---------------------------------------------------------------------------------------

static bool copy_part(int from, int to, off_t begin, off_t end)
{
    if (lseek(to, begin, SEEK_SET) < 0)
        return false;
    while (begin < end) {
        if (sendfile(to, from, &begin, (size_t)(end - begin)) <= 0)
            return false;
    }
    return true;
}

// Holes stay holes.
static bool copy(int from, int to)
{
    struct stat found;
    if (from < 0 || to < 0 || fstat(from, &found) != 0 || ftruncate(to, found.st_size) != 0)
        return false;
    off_t data = lseek(from, 0, SEEK_DATA);
    while (data >= 0) {
        off_t hole = lseek(from, data, SEEK_HOLE);
        if (hole < 0 || !copy_part(from, to, data, hole))
            return false;
        data = lseek(from, hole, SEEK_DATA);
    }
    return errno == ENXIO && fsync(to) == 0; // there is no more data
}

bool machine_file_take_in(const char *directory, const char *from, const char *name,
                          struct text *why)
{
    TEXT(path, PATH_MAX + 64);
    TEXT(next, PATH_MAX + 64);
    text_add(&path, "%s/%s", directory, name);
    text_add(&next, "%s/.%s", directory, name);
    CLEANUP_CLOSE int source = open(from, O_RDONLY | O_CLOEXEC);
    if (source < 0)
        return fail(why, from);
    CLEANUP_CLOSE int target = open(next.bytes, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (copy(source, target) && rename(next.bytes, path.bytes) == 0)
        return true;
    fail(why, path.bytes);
    unlink(next.bytes);
    return false;
}

// --- disks ---------------------------------------------------------------------------------------

enum { DISK_BYTES_MIN = 1 << 20 };

static int create_numbered(const char *directory, char name[PATH_MAX])
{
    int file = -1;
    errno = EEXIST;
    for (unsigned i = 0; file < 0 && errno == EEXIST; i++) {
        TEXT(path, PATH_MAX + 32);
        snprintf(name, PATH_MAX, "disk%u.raw", i);
        text_add(&path, "%s/%s", directory, name);
        file = open(path.bytes, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    }
    return file;
}

bool machine_disk_resolve(const char *wish, char name[PATH_MAX])
{
    struct stat found;
    if (*wish != '/' || stat(wish, &found) != 0 || !S_ISBLK(found.st_mode))
        return realpath(wish, name) != NULL;
    text_copy(name, PATH_MAX, wish);
    return true;
}

bool machine_disk_find(const char *directory, const char *wish, char name[PATH_MAX])
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/%s", directory, wish);
    return machine_disk_resolve(wish, name) ||
           (strchr(wish, '/') == NULL && realpath(path.bytes, name) != NULL);
}

bool machine_disk_make(const char *directory, const char *wish, char name[PATH_MAX],
                       struct text *why)
{
    uint64_t bytes;
    if (!text_parse_size(wish, &bytes))
        return machine_disk_find(directory, wish, name) || fail(why, wish);
    if (bytes < DISK_BYTES_MIN) {
        text_add(why, "%s: a disk has 1M at least", wish);
        return false;
    }
    CLEANUP_CLOSE int file = create_numbered(directory, name);
    if (file >= 0 && ftruncate(file, (off_t)bytes) == 0)
        return true;
    text_add(why, "%s/%s of %s: %s", directory, name, wish, strerror(errno));
    if (file >= 0)
        machine_disk_unmake(directory, name);
    return false;
}

void machine_disk_unmake(const char *directory, const char *name)
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/%s", directory, name);
    if (strchr(name, '/') == NULL)
        unlink(path.bytes);
}
