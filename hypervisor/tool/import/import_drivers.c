// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/import/import_drivers.h"

#include <limits.h>
#include <signal.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define PROGRAM "virt-v2v-in-place"

// Some distributions keep it out of PATH.
static bool find_program(struct text *path)
{
    const char *variable = getenv("PATH");
    TEXT(list, 2 * PATH_MAX);
    text_add(&list, "%s:/usr/libexec", variable != NULL ? variable : "/usr/bin");
    for (char *rest = list.bytes; rest != NULL;) {
        text_init(path, path->bytes, path->capacity);
        text_add(path, "%s/" PROGRAM, strsep(&rest, ":"));
        if (access(path->bytes, X_OK) == 0)
            return true;
    }
    return false;
}

bool import_drivers_check(struct text *why)
{
    TEXT(path, PATH_MAX);
    if (find_program(&path))
        return true;
    text_fail(why, CODE_PROGRAM_MISSING,
              "--virt-v2v needs " PROGRAM "; install the package virt-v2v");
    return false;
}

bool import_drivers_add(const char *domain, struct text *why)
{
    TEXT(path, PATH_MAX);
    find_program(&path);
    const struct child_options options = {
        .program = path.bytes,
        .output = STDERR_FILENO,
        // Through libvirt, QEMU would run as a user who may not open the disks.
        .variable = getenv("LIBGUESTFS_BACKEND") == NULL ? "LIBGUESTFS_BACKEND=direct" : NULL,
        .death_signal = SIGTERM,
    };
    CLEANUP_CHILD struct child child;
    child_start(&child, CHILD_ARGUMENTS(PROGRAM, "--root", "first", "-i", "libvirtxml", domain),
                &options);
    child_wait(&child, CHILD_NO_LIMIT);
    int status = child.status;
    if (status != 0)
        text_fail(why, CODE_PROGRAM_FAILED,
                  PROGRAM " has failed (exit status %d), so nothing was imported; without "
                          "--virt-v2v the VM gets devices that need no new drivers",
                  status);
    return status == 0;
}
