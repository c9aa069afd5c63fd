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
#include "fs/client/config_replace.h"
#include "fs/protocol/run_lock.h"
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

bool setup_file_write(const char *path, const void *bytes, size_t length, mode_t mode)
{
    const struct config_content content = {bytes, length, mode, .is_secret = (mode & S_IROTH) == 0};
    char parent[PATH_MAX];
    TEXT(why, PATH_MAX + 128);
    text_copy(parent, sizeof(parent), path);
    return setup_directory_make(dirname(parent)) &&
           (config_replace(path, &content, NULL, &why) || setup_fail("%s", why.bytes));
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

int setup_lock_take(const char *name)
{
    int lock = run_lock_command(name);
    if (lock < 0 && lock != -EAGAIN)
        setup_fail("cannot lock " RUN_DIRECTORY "/%s: %s", name, strerror(-lock));
    return lock;
}
