// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/limits/cpu_limit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

// A guest that has used up its time stands still for the rest of the period. Linux's default of 100
// ms would show in its latencies, and it takes no quota below 1 ms.
enum { PERIOD_US = 20000, PERCENT = 100 };

// If a hierarchy of v1 has the controller, that of v2 lacks it.
static bool find_mount(char path[PATH_MAX], bool *is_unified)
{
    MOUNT_TABLE(mounts);
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    bool is_v1 = false;
    *path = '\0';
    for (const struct mount_entry *mount; !is_v1 && (mount = mount_table_next(&mounts)) != NULL;) {
        is_v1 = strcmp(mount->type, "cgroup") == 0 && mount_has_option(mount->options, "cpu");
        if (is_v1 || (*path == '\0' && strcmp(mount->type, "cgroup2") == 0))
            text_copy(path, PATH_MAX, mount->place);
    }
    *is_unified = !is_v1;
    return *path != '\0';
}

static bool lists_cpu(char *controllers)
{
    while (controllers != NULL) {
        if (strcmp(strsep(&controllers, ","), "cpu") == 0)
            return true;
    }
    return false;
}

// Each line is ID:CONTROLLERS:PATH, and that of v2 has no controllers.
static bool add_own_cgroup(struct text *path, bool is_unified)
{
    char line[PATH_MAX];
    FILE *file = fopen("/proc/self/cgroup", "re");
    bool is_found = false;
    while (file != NULL && !is_found && fgets(line, sizeof(line), file) != NULL) {
        char *rest = line;
        strsep(&rest, ":");
        char *controllers = strsep(&rest, ":");
        is_found = rest != NULL && (is_unified ? *controllers == '\0' : lists_cpu(controllers));
        if (is_found)
            text_add(path, "%s", strsep(&rest, "\n"));
    }
    if (file != NULL)
        fclose(file);
    return is_found;
}

static bool write_to(const char *folder, const char *name, const char *value, struct text *why)
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/%s", folder, name);
    CLEANUP_CLOSE int file = open(path.bytes, O_WRONLY | O_CLOEXEC);
    if (file >= 0 && write(file, value, strlen(value)) >= 0)
        return true;
    text_fail(why, CODE_HOST_RESOURCES, "cannot limit the CPU time: %s: %s", path.bytes,
              errno == ENOENT ? "the cgroup lacks the cpu controller" : strerror(errno));
    return false;
}

static bool write_number(const char *folder, const char *name, long long number, struct text *why)
{
    TEXT(value, 24);
    text_add(&value, "%lld", number);
    return write_to(folder, name, value.bytes, why);
}

static bool create(struct cpu_limit *limit, const char *name, struct text *why)
{
    char mount[PATH_MAX];
    TEXT(path, PATH_MAX);
    bool is_mounted = find_mount(mount, &limit->is_unified);
    text_add(&path, "%s", mount);
    if (!is_mounted || !add_own_cgroup(&path, limit->is_unified)) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot limit the CPU time: this host has no cgroups");
        return false;
    }
    if (limit->is_unified && !write_to(path.bytes, "cgroup.subtree_control", "+cpu", why))
        return false;
    text_add(&path, "/%s", name);
    if (path.truncated || mkdir(path.bytes, 0755) != 0) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot limit the CPU time: %s: %s", path.bytes,
                  strerror(path.truncated ? ENAMETOOLONG : errno));
        return false;
    }
    text_copy(limit->folder, sizeof(limit->folder), path.bytes);
    if (limit->is_unified ? write_to(limit->folder, "cgroup.type", "threaded", why)
                          : write_number(limit->folder, "cpu.cfs_period_us", PERIOD_US, why))
        return true;
    cpu_limit_end(limit);
    return false;
}

static bool set_quota(const struct cpu_limit *limit, unsigned percent, struct text *why)
{
    long long quota_us = (long long)percent * PERIOD_US / PERCENT;
    TEXT(value, 48);
    if (!limit->is_unified)
        return write_number(limit->folder, "cpu.cfs_quota_us", percent != 0 ? quota_us : -1, why);
    text_add(&value, "%lld %d", quota_us, PERIOD_US);
    return write_to(limit->folder, "cpu.max", percent != 0 ? value.bytes : "max", why);
}

bool cpu_limit_set(struct cpu_limit *limit, const char *name, pid_t process, unsigned percent,
                   struct text *why)
{
    if (*limit->folder == '\0' && percent == 0)
        return true;
    return (*limit->folder != '\0' || create(limit, name, why)) && set_quota(limit, percent, why) &&
           (percent == 0 || write_number(limit->folder, "cgroup.procs", process, why));
}

void cpu_limit_end(struct cpu_limit *limit)
{
    if (*limit->folder != '\0')
        rmdir(limit->folder);
    *limit->folder = '\0';
}
