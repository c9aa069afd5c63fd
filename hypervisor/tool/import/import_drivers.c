// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/import/import_drivers.h"

#include <limits.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/vm/program.h"

#define PROGRAM "virt-v2v-in-place"

enum { NOT_RUN = 127 };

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
    text_add(why, "--virt-v2v needs " PROGRAM "; install the package virt-v2v");
    return false;
}

bool import_drivers_add(const char *domain, struct text *why)
{
    TEXT(path, PATH_MAX);
    find_program(&path);
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGTERM);
        // Through libvirt, QEMU would run as a user who may not open the disks.
        setenv("LIBGUESTFS_BACKEND", "direct", 0);
        dup2(STDERR_FILENO, STDOUT_FILENO);
        execl(path.bytes, PROGRAM, "--root", "first", "-i", "libvirtxml", domain, NULL);
        _exit(NOT_RUN);
    }
    int status = program_wait(child);
    if (status != 0)
        text_add(why,
                 PROGRAM " has failed (exit status %d), so nothing was imported; without "
                         "--virt-v2v the VM gets devices that need no new drivers",
                 status);
    return status == 0;
}
