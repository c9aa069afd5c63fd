// SPDX-License-Identifier: Apache-2.0
#include "fs/base/mount_type.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/base/cleanup.h"

// proc(5): a line begins with the mount's number; the type follows a hyphen; blanks in names are
// escaped.
bool mount_type_is_foreign(const char *path)
{
    struct statx found;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_MNT_ID, &found) != 0)
        return false;
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    if (mounts == NULL)
        return false;
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    bool is_foreign = false;
    while (!is_foreign && getline(&line, &capacity, mounts) > 0)
        is_foreign = strtoull(line, NULL, 10) == found.stx_mnt_id &&
                     strstr(line, " - " FUSE_MOUNT_TYPE " ") == NULL;
    fclose(mounts);
    return is_foreign;
}
