// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/systemd_scope.h"

#include <ctype.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm.h"

enum { UNIT_BYTES = 256, NAME_BYTES_MAX = 40, LOOK_EVERY_US = 1000, LOOKS_MAX = 5000 };

static bool file_contains(const char *path, const char *words)
{
    char bytes[2 * PATH_MAX] = "";
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC);
    return file >= 0 && read(file, bytes, sizeof(bytes) - 1) > 0 && strstr(bytes, words) != NULL;
}

// In another PID namespace, our process ID would mean another process to systemd.
bool systemd_is_running(void)
{
    return access("/run/systemd/system", F_OK) == 0 && file_contains("/proc/1/comm", "systemd\n");
}

// The process ID keeps the name apart from that of a scope which systemd has not removed yet.
static void name_scope(const struct vm *vm, struct text *unit)
{
    text_add(unit, "lunvm-");
    for (size_t i = 0; i < NAME_BYTES_MAX && vm->name[i] != '\0'; i++)
        text_add(unit, "%c", isalnum((unsigned char)vm->name[i]) ? vm->name[i] : '_');
    text_add(unit, "-%" PRIu64 "-%d.scope", vm->inode, getpid());
}

// As `systemd-escape --path --suffix=mount`.
static void name_mount(const char *path, struct text *unit)
{
    for (size_t i = 1; path[i] != '\0'; i++) {
        unsigned char c = (unsigned char)path[i];
        if (isalnum(c) || c == '_' || c == ':' || c == '/' || (c == '.' && i > 1))
            text_add(unit, "%c", c == '/' ? '-' : c);
        else
            text_add(unit, "\\x%02x", c);
    }
    text_add(unit, ".mount");
}

static void add_all(struct paths *words, const char *const *more)
{
    while (*more != NULL)
        paths_add(words, *more++);
}

// All volumes, because a disk on another one can be attached later. The service is ordered after
// remote-fs.target, but a mount with `nofail` or `noauto` is not ordered before that.
static void add_ordering(struct paths *words)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(count, UNIT_BYTES);
    mount_type_list_volumes(&volumes);
    text_add(&count, "%zu", volumes.count);
    add_all(words, (const char *const[]){"Before", "as", "1", "lunvm-guests.service", NULL});
    add_all(words, (const char *const[]){"After", "as", count.bytes, NULL});
    for (size_t i = 0; i < volumes.count; i++) {
        TEXT(unit, PATH_MAX);
        name_mount(volumes.each[i], &unit);
        paths_add(words, unit.bytes);
    }
}

static bool start_scope(const char *unit, struct text *why)
{
    CLEANUP_PATHS struct paths words = {.count = 0};
    TEXT(pid, UNIT_BYTES);
    text_add(&pid, "%d", getpid());
    add_all(&words, (const char *const[]){"busctl", "call", "org.freedesktop.systemd1",
                                          "/org/freedesktop/systemd1",
                                          "org.freedesktop.systemd1.Manager", "StartTransientUnit",
                                          "ssa(sv)a(sa(sv))", unit, "fail", "6", NULL});
    add_all(&words, (const char *const[]){"PIDs", "au", "1", pid.bytes, NULL});
    add_all(&words, (const char *const[]){"Slice", "s", "machine.slice", NULL});
    add_all(&words, (const char *const[]){"CollectMode", "s", "inactive-or-failed", NULL});
    // For a CPU limit, which the VM may get at any time (hypervisor/vm/limits/cpu_limit.h).
    add_all(&words, (const char *const[]){"DelegateControllers", "as", "1", "cpu", NULL});
    add_ordering(&words);
    paths_add(&words, "0"); // no auxiliary units
    CLEANUP_FREE const char **arguments = memory_new((words.count + 1) * sizeof(*arguments));
    for (size_t i = 0; i < words.count; i++)
        arguments[i] = words.each[i];
    return program_run_quietly(arguments, why);
}

// systemd answers before it has moved us, and a child started meanwhile would stay behind.
bool systemd_scope_enter(const struct vm *vm, struct text *why)
{
    TEXT(unit, UNIT_BYTES);
    if (!systemd_is_running())
        return true;
    name_scope(vm, &unit);
    if (!start_scope(unit.bytes, why))
        return false;
    for (int i = 0; i < LOOKS_MAX; i++) {
        if (file_contains("/proc/self/cgroup", unit.bytes))
            return true;
        usleep(LOOK_EVERY_US);
    }
    text_fail(why, CODE_PROGRAM_FAILED, "systemd has not started %s", unit.bytes);
    return false;
}
