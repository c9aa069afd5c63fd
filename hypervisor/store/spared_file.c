// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/spared_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/memory.h"

enum { SIZE_MIN = 64 * 1024 };

struct spare {
    char name[NAME_MAX + 1];
};

static struct spare spare_of(const char *name)
{
    struct spare spare;
    (void)snprintf(spare.name, sizeof(spare.name), ".%.240s.spare", name);
    return spare;
}

static size_t size_of_spare(int folder, const char *name)
{
    struct stat status;
    bool exists = fstatat(folder, spare_of(name).name, &status, AT_SYMLINK_NOFOLLOW) == 0;
    return exists ? (size_t)status.st_size : 0;
}

static char *pad(const struct draft_content *content, size_t size)
{
    char *bytes = memory_resize(NULL, size, 1);
    memset(bytes, ' ', size);
    memcpy(bytes, content->bytes, content->length);
    return bytes;
}

static int replace_with_new(int folder, const char *name, const struct draft_content *content)
{
    struct draft_content padded = *content;
    padded.length = SIZE_MIN;
    while (padded.length < 2 * content->length)
        padded.length *= 2;
    CLEANUP_FREE char *bytes = pad(content, padded.length);
    padded.bytes = bytes;
    int result = draft_replace(folder, name, &padded);
    if (result != 0 || size_of_spare(folder, name) >= padded.length)
        return result;
    memset(bytes, ' ', content->length);
    draft_replace(folder, spare_of(name).name, &padded); // if that fails, the next change does it
    return 0;
}

static int replace_with_spare(int folder, const char *name, const struct draft_content *content)
{
    const struct spare spare = spare_of(name);
    size_t size = MAX(size_of_spare(folder, name), content->length);
    CLEANUP_FREE char *bytes = pad(content, size);
    CLEANUP_CLOSE int file = openat(folder, spare.name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    // Until a killed writer's exchange is durable, a crash would make the spare the record again.
    bool is_done = file >= 0 && fsync(folder) == 0 && draft_write(file, bytes, size) == 0 &&
                   fsync(file) == 0 &&
                   renameat2(folder, spare.name, folder, name, RENAME_EXCHANGE) == 0 &&
                   fsync(folder) == 0;
    return is_done ? 0 : -errno;
}

int spared_file_replace(int folder, const char *name, const struct draft_content *content)
{
    int result = replace_with_new(folder, name, content);
    if (result == -ENOSPC || result == -EDQUOT) {
        int second = replace_with_spare(folder, name, content);
        result = second == -ENOENT ? result : second;
    }
    if (result != 0)
        errno = -result;
    return result;
}

bool spared_file_has_spare(int folder, const char *name)
{
    return size_of_spare(folder, name) > 0;
}

int spared_file_remove_spare(int folder, const char *name)
{
    return unlinkat(folder, spare_of(name).name, 0) == 0 || errno == ENOENT ? 0 : -errno;
}
