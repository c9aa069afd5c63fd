// SPDX-License-Identifier: Apache-2.0
#include "base/host/device_users.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/text.h"

enum { PROC_FILE_BYTES = 4096, PROC_PATH_BYTES = 64 };

static bool read_text(const char *path, char text[PROC_FILE_BYTES])
{
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t got = file >= 0 ? read(file, text, PROC_FILE_BYTES - 1) : -1;
    text[got > 0 ? got : 0] = '\0';
    return got > 0;
}

static const char *skip_words(const char *text, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        text += strcspn(text, " \t\n");
        text += strspn(text, " \t");
    }
    return text;
}

// The start time is field 22 of the line, and the command's name, which may contain anything, is 2.
static bool read_start(struct process_identity *process)
{
    char text[PROC_FILE_BYTES];
    TEXT(path, PROC_PATH_BYTES);
    text_add(&path, "/proc/%d/stat", process->pid);
    const char *name_end = read_text(path.bytes, text) ? strrchr(text, ')') : NULL;
    if (name_end != NULL)
        process->start_ticks = strtoull(skip_words(name_end, 20), NULL, 10);
    return name_end != NULL;
}

// A line is "lock: 1: OFDLCK ADVISORY READ -1 00:05:412 100 101", and may end in "EOF".
static bool has_lock_on(const char *text, uint64_t byte)
{
    for (const char *at = strstr(text, "OFDLCK"); at != NULL; at = strstr(at + 1, "OFDLCK")) {
        const char *last = skip_words(at, 6);
        if (strtoull(skip_words(at, 5), NULL, 10) <= byte &&
            (*last == 'E' || strtoull(last, NULL, 10) >= byte))
            return true;
    }
    return false;
}

// False if the descriptor has been closed.
static bool describe(const struct device_query *query, const char *descriptor,
                     struct device_user *user)
{
    char text[PROC_FILE_BYTES];
    TEXT(path, PROC_PATH_BYTES);
    text_add(&path, "/proc/%d/fdinfo/%s", user->process.pid, descriptor);
    const char *line = read_text(path.bytes, text) ? strstr(text, "flags:") : NULL;
    if (line == NULL)
        return false;
    unsigned long flags = strtoul(skip_words(line, 1), NULL, 8);
    user->is_writable = (flags & O_ACCMODE) != O_RDONLY;
    user->is_cached = (flags & O_DIRECT) == 0;
    user->has_lock = has_lock_on(text, query->lock_byte);
    user->has_second_lock = has_lock_on(text, query->second_lock_byte);
    return (flags & O_PATH) == 0 && read_start(&user->process);
}

static void visit_process(const struct device_query *query, pid_t pid, device_user_visit *visit,
                          void *context)
{
    TEXT(path, PROC_PATH_BYTES);
    text_add(&path, "/proc/%d/fd", pid);
    DIR *descriptors = opendir(path.bytes);
    if (descriptors == NULL)
        return;
    for (const struct dirent *entry; (entry = readdir(descriptors)) != NULL;) {
        struct statx found;
        if (statx(dirfd(descriptors), entry->d_name, AT_STATX_DONT_SYNC, STATX_INO, &found) != 0 ||
            (found.stx_mode & S_IFMT) != query->type)
            continue;
        struct device_user user = {.process.pid = pid,
                                   .device = makedev(found.stx_rdev_major, found.stx_rdev_minor),
                                   .node_system = makedev(found.stx_dev_major, found.stx_dev_minor),
                                   .node_inode = found.stx_ino};
        if ((query->device == 0 || query->device == user.device) &&
            describe(query, entry->d_name, &user))
            visit(context, &user);
    }
    closedir(descriptors);
}

int device_users_visit(const struct device_query *query, device_user_visit *visit, void *context)
{
    if (query->pid != 0) {
        visit_process(query, query->pid, visit, context);
        return 0;
    }
    DIR *processes = opendir("/proc");
    if (processes == NULL)
        return -errno;
    for (const struct dirent *entry; (entry = readdir(processes)) != NULL;) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0)
            visit_process(query, pid, visit, context);
    }
    closedir(processes);
    return 0;
}

// --- users that are no processes -----------------------------------------------------------------

static bool may_be_mounted(dev_t device)
{
    MOUNT_TABLE(mounts);
    if (!mount_table_open(&mounts, MOUNT_TABLE_OWN))
        return true;
    for (const struct mount_entry *mount; (mount = mount_table_next(&mounts)) != NULL;) {
        if (mount->device == device)
            return true;
    }
    return false;
}

// Only paths in /dev are looked up, because another one may be on a mount that does not answer.
static bool backs_loop(const char *attribute, dev_t device)
{
    char path[PROC_FILE_BYTES];
    struct stat found;
    if (!read_text(attribute, path))
        return false;
    path[strcspn(path, "\n")] = '\0';
    return strncmp(path, "/dev/", strlen("/dev/")) == 0 && stat(path, &found) == 0 &&
           S_ISBLK(found.st_mode) && found.st_rdev == device;
}

bool device_is_held(dev_t device)
{
    glob_t holders = {.gl_pathc = 0}, loops = {.gl_pathc = 0};
    TEXT(pattern, PROC_PATH_BYTES);
    text_add(&pattern, "/sys/dev/block/%u:%u/holders/*", major(device), minor(device));
    bool is_held = glob(pattern.bytes, 0, NULL, &holders) == 0 || may_be_mounted(device);
    glob("/sys/block/loop*/loop/backing_file", 0, NULL, &loops);
    for (size_t i = 0; i < loops.gl_pathc && !is_held; i++)
        is_held = backs_loop(loops.gl_pathv[i], device);
    globfree(&holders);
    globfree(&loops);
    return is_held;
}
