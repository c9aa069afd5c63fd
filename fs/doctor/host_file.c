// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/host_file.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"

enum { CHUNK_BYTES = 65536 };

// Files in /proc and /sys do not report their size.
static int read_all(int descriptor, char **content, size_t *length)
{
    for (;;) {
        *content = memory_resize(*content, *length + CHUNK_BYTES + 1, 1);
        ssize_t got = read(descriptor, *content + *length, CHUNK_BYTES);
        if (got < 0)
            return errno;
        *length += (size_t)got;
        (*content)[*length] = '\0';
        if (*length > HOST_FILE_BYTES_MAX)
            return EFBIG;
        if (got == 0)
            return 0;
    }
}

char *host_file_read(const char *path, size_t *length)
{
    struct stat status;
    char *content = NULL;
    size_t count = 0;
    int descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (descriptor < 0)
        return NULL;
    bool is_regular = fstat(descriptor, &status) == 0 && S_ISREG(status.st_mode);
    int error = is_regular ? read_all(descriptor, &content, &count) : EINVAL;
    close(descriptor);
    if (error != 0) {
        free(content);
        errno = error;
        return NULL;
    }
    if (length != NULL)
        *length = count;
    return content;
}

bool host_file_attribute(const char *directory, const char *name, char value[HOST_ATTRIBUTE_BYTES])
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s", directory, name);
    CLEANUP_FREE char *content = host_file_read(path.bytes, NULL);
    text_copy(value, HOST_ATTRIBUTE_BYTES, content != NULL ? content : "");
    value[strcspn(value, "\n")] = '\0';
    return value[0] != '\0';
}

bool host_file_matches(const char *pattern)
{
    glob_t found;
    bool matches = glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found) == 0;
    globfree(&found);
    return matches;
}

bool host_file_unit_is_enabled(const char *unit)
{
    TEXT(pattern, PATH_MAX);
    text_add(&pattern, "/etc/systemd/system/*.{wants,requires}/%s", unit);
    return host_file_matches(pattern.bytes);
}

bool host_file_is_below(const char *path, const char *directory)
{
    return path_is_within(path, strcmp(directory, "/") == 0 ? "" : directory);
}
