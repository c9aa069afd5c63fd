// SPDX-License-Identifier: Apache-2.0
// Writes that wait for space in a claim that is being deleted (rule 162). Its killed pod cannot end
// and it cannot be unmounted, so it would fill the volume for good. This looks at claims and at
// processes only while writes wait.
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "fs/csi/node/device.h"
#include "fs/csi/node/node.h"

enum life { LIFE_NONE, LIFE_RUNS, LIFE_KILLED };

struct users {
    dev_t device;
    struct paths on_host; // its mount points
    bool has_running;     // a process that has it open or mounted
};

// A fatal signal shows as a SIGKILL of each thread. Once that is taken, only the process has it.
static enum life read_life(const char *thread)
{
    char line[256];
    unsigned long long pending = 0;
    bool is_over = false;
    FILE *status = fopen(csi_text("%s/status", thread), "re");
    if (status == NULL)
        return LIFE_NONE;
    while (fgets(line, sizeof(line), status) != NULL) {
        is_over |= strncmp(line, "State:\tZ", 8) == 0 || strncmp(line, "State:\tX", 8) == 0;
        if (strncmp(line, "SigPnd:", 7) == 0 || strncmp(line, "ShdPnd:", 7) == 0)
            pending |= strtoull(line + 7, NULL, 16);
    }
    fclose(status);
    return is_over ? LIFE_NONE : (pending >> (SIGKILL - 1) & 1) != 0 ? LIFE_KILLED : LIFE_RUNS;
}

// The device itself, or a file on it. No other file system is asked.
static bool is_of(int directory, const char *link, dev_t device)
{
    struct statx found;
    if (statx(directory, link, AT_STATX_DONT_SYNC, STATX_TYPE, &found) != 0)
        return false;
    return makedev(found.stx_dev_major, found.stx_dev_minor) == device ||
           (S_ISBLK(found.stx_mode) &&
            makedev(found.stx_rdev_major, found.stx_rdev_minor) == device);
}

static bool has_open(const char *thread, dev_t device)
{
    bool is_found = is_of(AT_FDCWD, csi_text("%s/cwd", thread), device);
    DIR *files = opendir(csi_text("%s/fd", thread));
    for (const struct dirent *file; !is_found && files != NULL && (file = readdir(files)) != NULL;)
        is_found = is_of(dirfd(files), file->d_name, device);
    if (files != NULL)
        closedir(files);
    return is_found;
}

// Adds the mount points of the device, as the table spells them. False if that cannot be read.
static bool list_mounts(const char *thread, dev_t device, struct paths *points)
{
    char *line = NULL;
    size_t capacity = 0;
    const char *number = csi_text("%u:%u", major(device), minor(device));
    FILE *table = fopen(csi_text("%s/mountinfo", thread), "re");
    if (table == NULL)
        return false;
    while (getline(&line, &capacity, table) > 0) {
        char *rest = line, *fields[5];
        for (size_t i = 0; i < sizeof(fields) / sizeof(*fields); i++)
            fields[i] = strsep(&rest, " ");
        if (fields[4] != NULL && strcmp(fields[2], number) == 0)
            paths_add(points, fields[4]);
    }
    free(line);
    fclose(table);
    return true;
}

// A container that sees the host's directories has all claims, and is none of their pods.
static bool has_own_mount(const char *thread, const struct users *users)
{
    CLEANUP_PATHS struct paths points = {.count = 0};
    list_mounts(thread, users->device, &points);
    for (size_t i = 0; i < points.count; i++) {
        bool is_copy = false;
        for (size_t k = 0; k < users->on_host.count; k++)
            is_copy |= strstr(points.each[i], users->on_host.each[k]) != NULL;
        if (!is_copy)
            return true;
    }
    return false;
}

// "" if it has none any more.
static const char *read_link(const char *thread, const char *name)
{
    char target[PATH_MAX];
    ssize_t length = readlink(csi_text("%s/%s", thread, name), target, sizeof(target));
    return csi_text("%.*s", length > 0 ? (int)length : 0, target);
}

// The driver's calls are no users.
static bool is_user(const char *thread, const struct users *users)
{
    return strcmp(read_link(thread, "exe"), read_link("/proc/self", "exe")) != 0 &&
           (has_open(thread, users->device) ||
            (strcmp(read_link(thread, "ns/mnt"), read_link("/proc/self", "ns/mnt")) != 0 &&
             has_own_mount(thread, users)));
}

// Its first thread may have ended already.
static void note_process(struct users *users, const char *process)
{
    DIR *threads = opendir(csi_text("/proc/%s/task", process));
    for (const struct dirent *each; threads != NULL && (each = readdir(threads)) != NULL;) {
        const char *thread = csi_text("/proc/%s/task/%s", process, each->d_name);
        enum life life = *each->d_name != '.' ? read_life(thread) : LIFE_NONE;
        if (life != LIFE_NONE) {
            users->has_running |= life == LIFE_RUNS && is_user(thread, users);
            break;
        }
    }
    if (threads != NULL)
        closedir(threads);
}

static bool find_users(struct users *users, struct text *why)
{
    struct dirent **names;
    if (!list_mounts("/proc/self", users->device, &users->on_host))
        return csi_fail_errno(why, "cannot list the mounts");
    int count = scandir("/proc", &names, NULL, NULL);
    for (int i = 0; i < count; i++) {
        if (*names[i]->d_name >= '1' && *names[i]->d_name <= '9')
            note_process(users, names[i]->d_name);
    }
    return count >= 0 || csi_fail_errno(why, "cannot list the processes");
}

static bool look_at_export(const struct csi_volume *volume, struct json_object *row,
                           struct text *why)
{
    const char *link = json_text(row, "block"), *prefix = CSI_RUN_DIRECTORY "/";
    struct stat status;
    if (json_number(row, "waiting_for_space") == 0 || strncmp(link, prefix, strlen(prefix)) != 0)
        return true;
    const char *id = link + strlen(prefix);
    struct csi_claim claim;
    if (!csi_claim_parse(&claim, CSI_CLAIMS, id, why) || !csi_claim_open(&claim, F_UNLCK, why))
        return false;
    if (!csi_claim_is_deleting(&claim))
        return true;
    if (stat(link, &status) != 0)
        return csi_fail_errno(why, "cannot examine %s", link);
    struct users users = {.device = status.st_rdev};
    if (!find_users(&users, why))
        return false;
    if (users.has_running || !csi_claim_is_deleting(&claim)) // the search has taken time
        return true;
    struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "inode", json_number(row, "inode"));
    json_add_number(arguments, "give_up_ms", CSI_GIVE_UP_S * 1000);
    csi_log("%s is being deleted, so its writes that wait for space fail", id);
    return csi_volume_ask(volume, "export-set", arguments, why) != NULL;
}

static bool has_staged_disk(void)
{
    struct dirent **names;
    return scandir(CSI_RUN_DIRECTORY, &names, NULL, NULL) > 3; // ".", ".." and the locks
}

bool csi_node_free_stuck(const struct csi_call *call)
{
    struct csi_volume *volumes;
    size_t count = has_staged_disk() ? csi_volume_list(&volumes) : 0;
    (void)call;
    for (size_t i = 0; i < count; i++) {
        TEXT(why, 768);
        if (!csi_volume_check(&volumes[i], &why)) // its writes wait for more than space
            continue;
        struct json_object *list = csi_volume_ask(&volumes[i], "export-list", NULL, &why);
        for (unsigned k = 0; k < json_count(list, "exports"); k++)
            look_at_export(&volumes[i], json_element(list, "exports", k), &why);
        if (why.length > 0)
            csi_log("cannot look after the writes that wait for space: %s", why.bytes);
    }
    return true;
}
