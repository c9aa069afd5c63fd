// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/program.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/kvm.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/vm.h"

#define PROGRAM "/bin/qemu-system-x86_64" // below /usr

enum { TYPES_BYTES_MAX = 64 << 10 };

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

// What `-machine help` prints, which the caller frees. NULL if QEMU cannot be asked.
static char *list_machine_types(void)
{
    CLEANUP_CLOSE int output = memfd_create("machine types", MFD_CLOEXEC);
    const struct jail jail = {.arguments = CHILD_ARGUMENTS("/usr" PROGRAM, "-machine", "help"),
                              .usr = find_usr(),
                              .user = jail_user_of(getpid()),
                              .output = output};
    pid_t pid = 0;
    bool has_run = output > 0 && jail_start(&jail, &pid) == 0;
    if (pid > 0)
        child_reap(pid);
    return has_run ? child_read(output, TYPES_BYTES_MAX, NULL) : NULL;
}

// Asking takes as long as a start of QEMU, so the type that every supported version has is taken
// for granted. Without an answer, QEMU decides when it starts.
bool qemu_can_build(const struct hardware *hardware, struct text *why)
{
    TEXT(type, 20);
    TEXT(line, 24);
    if (!qemu_is_installed(why))
        return false;
    CLEANUP_FREE char *types =
        hardware->machine_type > VM_MACHINE_TYPE_OLDEST ? list_machine_types() : NULL;
    vm_format_machine_type(hardware, &type);
    text_add(&line, "\n%s ", type.bytes);
    if (types == NULL || *types == '\0' || strstr(types, line.bytes) != NULL)
        return true;
    text_fail(why, CODE_UNSUPPORTED,
              "this host's QEMU lacks the machine type %s; upgrade it, or choose another with "
              "`lunvm set --machine-type` while the VM is off",
              type.bytes);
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
        "-nodefaults",
        "-no-user-config",
        "-S",
        "-display",
        "none",
        "-sandbox",
        "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny"};
    assembly->has_failed = !qemu_is_installed(assembly->why);
    assembly_add_argument(assembly, "/usr" PROGRAM);
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
        assembly_add_argument(assembly, words[i]);
    assembly_allow_device(assembly, "/dev/null");
    assembly_allow_device(assembly, "/dev/urandom");
}

// Those above the absolute `path`, in the jail.
static bool make_folders(const char *path)
{
    char folder[PATH_MAX];
    for (const char *end = strchr(path + 1, '/'); end != NULL; end = strchr(end + 1, '/')) {
        text_copy(folder, (size_t)(end - path), path + 1);
        if (mkdir(folder, 0755) != 0 && errno != EEXIST)
            return false;
    }
    return true;
}

// QEMU finds its own descriptors in /proc, which shows nothing else.
static bool furnish(const struct jail *jail)
{
    const struct assembly *assembly = jail->context;
    const struct rlimit pinned = {assembly->pinned_bytes, assembly->pinned_bytes};
    for (unsigned i = 0; i < assembly->device_count; i++) {
        if (!make_folders(assembly->devices[i]) || !jail_add_device(jail, assembly->devices[i]))
            return false;
    }
    for (unsigned i = 0; i < assembly->link_count; i++) {
        if (!make_folders(assembly->links[i].path) ||
            symlink(assembly->links[i].target, assembly->links[i].path + 1) != 0)
            return false;
    }
    if (pinned.rlim_max != 0 && setrlimit(RLIMIT_MEMLOCK, &pinned) != 0)
        return false;
    return jail_add_processes();
}

void qemu_program_start(struct assembly *assembly, int output, pid_t *pid)
{
    const struct jail jail = {.arguments = (const char *const *)assembly->arguments,
                              .usr = find_usr(),
                              .user = jail_user_of(getppid()), // the supervisor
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
