// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/memory_file.h"

#include <fcntl.h>
#include <linux/memfd.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "base/cleanup.h"

// A memfd is a file in the kernel's own tmpfs, whose pages follow a setting of the host. This is
// the same in one that is ours, and is mounted nowhere. -1: the host does not allow it.
static int open_in_own_tmpfs(const char *name, const char *huge)
{
    CLEANUP_CLOSE int tmpfs = fsopen("tmpfs", FSOPEN_CLOEXEC);
    if (tmpfs < 0 || fsconfig(tmpfs, FSCONFIG_SET_STRING, "huge", huge, 0) != 0 ||
        fsconfig(tmpfs, FSCONFIG_SET_STRING, "size", "0", 0) != 0 ||
        fsconfig(tmpfs, FSCONFIG_CMD_CREATE, NULL, NULL, 0) != 0)
        return -1;
    CLEANUP_CLOSE int root = fsmount(tmpfs, FSMOUNT_CLOEXEC, MOUNT_ATTR_NOEXEC);
    int file = root < 0 ? -1 : openat(root, name, O_RDWR | O_CREAT | O_CLOEXEC, 0);
    if (file >= 0 && fchmod(file, DEFFILEMODE) != 0)
        cleanup_close_descriptor(&file);
    return file;
}

int memory_file_open(const char *name, enum guest_pages pages)
{
    if (pages == GUEST_PAGES_HUGETLB)
        return memfd_create(name, MFD_CLOEXEC | MFD_HUGETLB | MFD_HUGE_2MB);
    int file = open_in_own_tmpfs(name, pages == GUEST_PAGES_THP ? "advise" : "never");
    return file >= 0 ? file : memfd_create(name, MFD_CLOEXEC);
}
