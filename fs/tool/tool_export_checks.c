// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/tool_export_checks.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "base/text.h"
#include "fs/tool/client/tool.h"

// The root of a suspended mount answers at once, because the kernel does not ask its daemon.
static bool is_on_device(const char *path, const struct statx *volume)
{
    struct statx found;
    return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, 0, &found) == 0 &&
           found.stx_dev_major == volume->stx_dev_major &&
           found.stx_dev_minor == volume->stx_dev_minor;
}

// Every directory of the path counts: its end may not exist, or a link may lead off the volume.
static bool leads_through(const char *path, const struct statx *volume)
{
    for (const char *end = strchr(path, '/'); end != NULL; end = strchr(end + 1, '/')) {
        TEXT(directory, PATH_MAX);
        text_add(&directory, "%.*s/", (int)(end - path), path);
        if (is_on_device(directory.bytes, volume))
            return true;
    }
    return *path != '\0' && is_on_device(path, volume);
}

bool tool_export_check_outside(const char *option, const char *path, const char *mount)
{
    struct statx volume;
    if (statx(AT_FDCWD, mount, AT_STATX_DONT_SYNC, 0, &volume) != 0 ||
        !leads_through(path, &volume))
        return true;
    tool_fail(0, "%s %s: the path must be outside the volume %s: choose one in /run", option, path,
              mount);
    return false;
}
