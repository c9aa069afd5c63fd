// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/disk_capacity.h"

#include <sys/stat.h>

#include "vhd/host/file_posix.h"

bool disk_is_image(const char *path)
{
    enum vhd_content named = vhd_content_of_name(path);
    return named == VHD_CONTENT_VHD || named == VHD_CONTENT_VHDX;
}

int disk_capacity(const char *path, uint64_t *bytes)
{
    struct stat status;
    if (disk_is_image(path))
        return vhd_posix_capacity(path, vhd_content_of_name(path), bytes);
    if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
        return vhd_posix_capacity(path, VHD_CONTENT_RAW, bytes);
    *bytes = (uint64_t)status.st_size; // also for a user who may not read it
    return 0;
}
