// SPDX-License-Identifier: Apache-2.0
#include "base/host/program_find.h"

#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"

bool program_is_replaced(void)
{
    char self[PATH_MAX] = "";
    return readlink("/proc/self/exe", self, sizeof(self) - 1) <= 0 ||
           strstr(basename(self), " (deleted)") != NULL;
}

bool program_find(const char *name, struct text *path)
{
    char self[PATH_MAX] = "";
    TEXT(directories, 3 * PATH_MAX);
    const char *search = getenv("PATH");
    if (readlink("/proc/self/exe", self, sizeof(self) - 1) > 0)
        text_add(&directories, "%s:", dirname(self));
    text_add(&directories, "%s:/usr/sbin:/usr/local/sbin", search != NULL ? search : "/usr/bin");
    for (char *rest = directories.bytes, *directory; (directory = strsep(&rest, ":")) != NULL;) {
        text_init(path, path->bytes, path->capacity);
        text_add(path, "%s/%s", directory, name);
        if (directory[0] == '/' && access(path->bytes, X_OK) == 0)
            return true;
    }
    return false;
}
