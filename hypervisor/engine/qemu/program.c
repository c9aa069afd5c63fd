// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/program.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/kvm.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define PROGRAM "/bin/qemu-system-x86_64" // below /usr

// Each VM has a user of its own: this number plus its supervisor's process ID. Neither Debian nor
// systemd gives out these numbers.
#define FIRST_USER 0x70000000U

// The variable names the /usr of another installation of Debian, for its QEMU.
static const char *find_usr(void)
{
    const char *named = secure_getenv("LUNVM_QEMU_USR");
    return named != NULL && *named == '/' ? named : "/usr";
}

bool qemu_is_installed(struct text *why)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s" PROGRAM, find_usr());
    if (access(path.bytes, X_OK) == 0)
        return true;
    text_fail(why, CODE_PROGRAM_MISSING,
              "the VM runs on QEMU, but %s is missing; install the package qemu-system-x86",
              path.bytes);
    return false;
}

bool qemu_has_kvm(void)
{
    CLEANUP_CLOSE int kvm = open("/dev/kvm", O_RDWR | O_CLOEXEC);
    return kvm >= 0 && ioctl(kvm, KVM_GET_API_VERSION, 0) == KVM_API_VERSION;
}

void qemu_program_begin(struct assembly *assembly)
{
    static const char *const words[] = {
        "/usr" PROGRAM,
        "-nodefaults",
        "-no-user-config",
        "-S",
        "-display",
        "none",
        "-sandbox",
        "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny"};
    assembly->has_failed = !qemu_is_installed(assembly->why);
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
        assembly_add_argument(assembly, words[i]);
    assembly_allow_device(assembly, "/dev/null");
    assembly_allow_device(assembly, "/dev/urandom");
}

static bool add_device(const struct jail *jail, const char *path)
{
    char folder[PATH_MAX];
    text_copy(folder, sizeof(folder), path + 1);
    *strrchr(folder, '/') = '\0';
    return (mkdir(folder, 0755) == 0 || errno == EEXIST) && jail_add_device(jail, path);
}

// QEMU finds its own descriptors in /proc, which shows nothing else.
static bool furnish(const struct jail *jail)
{
    const struct assembly *assembly = jail->context;
    for (unsigned i = 0; i < assembly->device_count; i++) {
        if (!add_device(jail, assembly->devices[i]))
            return false;
    }
    return mkdir("proc", 0755) == 0 &&
           mount("proc", "proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, "subset=pid") == 0;
}

void qemu_program_start(struct assembly *assembly, int output, pid_t *pid)
{
    const struct jail jail = {.arguments = (const char *const *)assembly->arguments,
                              .usr = find_usr(),
                              .user = FIRST_USER + (uid_t)getppid(),
                              .files = assembly->files,
                              .file_count = assembly->file_count,
                              .output = output,
                              .is_sibling = true,
                              .furnish = furnish,
                              .context = assembly};
    int error = assembly->has_failed ? 0 : jail_start(&jail, pid);
    if (error != 0)
        assembly_fail(assembly, CODE_HOST_RESOURCES,
                      "cannot start QEMU in namespaces of its own: %s", strerror(error));
}
