// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_files.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/tool/setup/setup.h"

enum { FILE_BYTES_MAX = 1 << 20 };

bool setup_file_read(const char *path, struct setup_file *file)
{
    *file = (struct setup_file){.bytes = memory_new(FILE_BYTES_MAX + 2)};
    FILE *stream = fopen(path, "re");
    if (stream == NULL)
        return errno == ENOENT || setup_fail("cannot read %s: %s", path, strerror(errno));
    file->exists = true;
    file->length = fread(file->bytes, 1, FILE_BYTES_MAX + 1, stream);
    int error = ferror(stream) ? errno : file->length > FILE_BYTES_MAX ? EFBIG : 0;
    fclose(stream);
    return error == 0 || setup_fail("cannot read %s: %s", path, strerror(error));
}

bool setup_directory_make(const char *path)
{
    char partial[PATH_MAX];
    for (size_t length = 1; length <= strlen(path) && length < sizeof(partial); length++) {
        if (path[length] != '/' && path[length] != '\0')
            continue;
        text_copy(partial, length + 1, path);
        if (mkdir(partial, 0755) != 0 && errno != EEXIST)
            return setup_fail("cannot create the directory %s: %s", partial, strerror(errno));
    }
    return true;
}

static int write_draft(const char *draft, const void *bytes, size_t length, mode_t mode)
{
    unlink(draft); // left by a run that was killed
    CLEANUP_CLOSE int file = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0)
        return errno;
    ssize_t written = write(file, bytes, length);
    if (written != (ssize_t)length)
        return written < 0 ? errno : ENOSPC;
    return fchmod(file, mode) == 0 && fsync(file) == 0 ? 0 : errno;
}

bool setup_file_write(const char *path, const void *bytes, size_t length, mode_t mode)
{
    char target[PATH_MAX], parent[PATH_MAX];
    TEXT(draft, PATH_MAX + 16);
    if (realpath(path, target) == NULL)
        text_copy(target, sizeof(target), path);
    text_copy(parent, sizeof(parent), target);
    const char *directory = dirname(parent);
    if (!setup_directory_make(directory))
        return false;
    text_add(&draft, "%s.lunfs-new", target);
    int error = write_draft(draft.bytes, bytes, length, mode);
    if (error == 0 && rename(draft.bytes, target) != 0)
        error = errno;
    if (error != 0) {
        unlink(draft.bytes);
        return setup_fail("cannot write %s: %s", path, strerror(error));
    }
    CLEANUP_CLOSE int folder = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return (folder >= 0 && fsync(folder) == 0) ||
           setup_fail("cannot flush the directory %s: %s", directory, strerror(errno));
}

bool setup_file_back_up(struct setup *setup, const char *path, mode_t mode)
{
    struct setup_file file, copy;
    bool is_read = setup_file_read(path, &file);
    CLEANUP_FREE char *bytes = file.bytes;
    if (!is_read || !file.exists)
        return is_read;
    for (unsigned number = 1;; number++) {
        TEXT(name, PATH_MAX);
        text_add(&name, number == 1 ? "%s.before-lunfs" : "%s.before-lunfs.%u", path, number);
        is_read = setup_file_read(name.bytes, &copy);
        CLEANUP_FREE char *copied = copy.bytes;
        if (!is_read)
            return false;
        if (!copy.exists)
            return !setup_announce(setup, "keep %s as %s", path, name.bytes) ||
                   setup_file_write(name.bytes, bytes, file.length, mode);
        if (copy.length == file.length && memcmp(copied, bytes, file.length) == 0)
            return true;
    }
}
