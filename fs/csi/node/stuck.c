// SPDX-License-Identifier: Apache-2.0
// Writes that wait for space on behalf of a killed pod or a deleted claim (rule 162). The pod
// cannot end and the claim cannot be unmounted, so it would fill the volume for good. This looks at
// claims and at processes only while writes wait. Later it finishes what had to wait for space.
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
#include "base/host/child.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "fs/csi/node/device.h"
#include "fs/csi/node/mounts.h"
#include "fs/csi/node/node.h"
#include "fs/csi/node/shutdown.h"

enum { PUBLISH_WAIT_MS = 1000, ANCESTORS_MAX = 1000 };

enum life { LIFE_NONE, LIFE_RUNS, LIFE_STUCK };

struct users {
    dev_t device;
    struct paths on_host;        // its mount points
    bool has_running, has_stuck; // of the processes that have it open or mounted
};

// A fatal signal shows as a SIGKILL of each thread. Once that is taken, only the process has it.
// A killed thread that does not wait is about to end.
static enum life read_life(const char *thread)
{
    char line[256];
    unsigned long long pending = 0;
    bool is_over = false, is_waiting = false;
    FILE *status = fopen(csi_text("%s/status", thread), "re");
    if (status == NULL)
        return LIFE_NONE;
    while (fgets(line, sizeof(line), status) != NULL) {
        is_over |= strncmp(line, "State:\tZ", 8) == 0 || strncmp(line, "State:\tX", 8) == 0;
        is_waiting |= strncmp(line, "State:\tD", 8) == 0;
        if (strncmp(line, "SigPnd:", 7) == 0 || strncmp(line, "ShdPnd:", 7) == 0)
            pending |= strtoull(line + 7, NULL, 16);
    }
    fclose(status);
    if ((pending >> (SIGKILL - 1) & 1) != 0)
        return is_waiting ? LIFE_STUCK : LIFE_NONE;
    return is_over ? LIFE_NONE : LIFE_RUNS;
}

struct ending {
    long parent;
    bool is_exiting;
    long status; // as from waitpid
};

// Fields 4, 9 and 52 of the line. The second is the command's name, which may contain anything.
static bool read_ending(long process, struct ending *ending)
{
    enum { PF_EXITING = 4 };
    char line[2048] = "";
    long fields[53] = {};
    CLEANUP_CLOSE int file = open(csi_text("/proc/%ld/stat", process), O_RDONLY | O_CLOEXEC);
    char *rest = file >= 0 && read(file, line, sizeof(line) - 1) > 0 ? strrchr(line, ')') : NULL;
    size_t number = 2;
    for (; rest != NULL && number <= 52; number++)
        fields[number] = strtol(strsep(&rest, " "), NULL, 10);
    *ending = (struct ending){fields[4], (fields[9] & PF_EXITING) != 0, fields[52]};
    return number > 52;
}

// exit(0) sends SIGKILL to the other threads, and that of a container's first process to all the
// rest. Kubernetes would not repeat such a pod's work.
static bool has_failed(long process)
{
    struct ending ending;
    if (!read_ending(process, &ending) || ending.status == 0)
        return false;
    for (unsigned level = 0; level < ANCESTORS_MAX && ending.parent > 1; level++) {
        if (!read_ending(ending.parent, &ending) || (ending.is_exiting && ending.status == 0))
            return false;
    }
    return true;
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
        if (life == LIFE_STUCK && !has_failed(strtol(process, NULL, 10)))
            break;
        if (life != LIFE_NONE) {
            *(life == LIFE_RUNS ? &users->has_running : &users->has_stuck) |=
                is_user(thread, users);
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

// A call may have staged it again before the lock was taken.
static bool finish_unstage(struct csi_claim *claim, struct text *why)
{
    if (!csi_device_has_mark(claim, CSI_UNSTAGED) || !csi_node_try_lock(claim->id) ||
        !csi_device_has_mark(claim, CSI_UNSTAGED))
        return true;
    if (!csi_device_detach(claim, why))
        return false;
    csi_log("unstaged %s", claim->path);
    return true;
}

static bool look_at_export(struct json_object *row, struct text *why)
{
    const char *link = json_text(row, "block"), *prefix = CSI_RUN_DIRECTORY "/";
    struct stat status;
    if (strncmp(link, prefix, strlen(prefix)) != 0)
        return true;
    const char *id = link + strlen(prefix);
    struct csi_claim claim;
    if (!csi_claim_parse(&claim, CSI_CLAIMS, id, why))
        return false;
    if (json_number(row, "waiting_for_space") == 0)
        return finish_unstage(&claim, why);
    if (!json_flag(row, "can_give_up")) // a daemon of 0.4.0
        return true;
    if (!csi_claim_open(&claim, F_UNLCK, why))
        return false;
    if (stat(link, &status) != 0)
        return csi_fail_errno(why, "cannot examine %s", link);
    struct users users = {.device = status.st_rdev};
    if (!find_users(&users, why))
        return false;
    if (users.has_running)
        return true;
    // The lock keeps a new pod from getting the file system meanwhile.
    if (users.has_stuck && csi_node_try_lock(id)) {
        csi_log("the pod of %s was killed, so its writes that wait for space fail", id);
        if (csi_kind_is_formatted(claim.record.kind) &&
            !csi_shutdown_begin(&claim, users.device, why) && !csi_claim_is_deleting(&claim))
            return false;
    } else if (csi_claim_is_deleting(&claim)) {
        csi_log("%s is being deleted, so its writes that wait for space fail", id);
    } else {
        return true;
    }
    return csi_device_give_up(&claim, json_number(row, "inode"), CSI_GIVE_UP_S * 1000, why);
}

// --- containers that are to start again ----------------------------------------------------------

// kubelet may have unpublished it since the mounts were listed.
static void publish_again(const struct csi_call *call, const PublishRequest *request)
{
    struct csi_claim claim;
    struct csi_place place;
    TEXT(still_full, 1); // the claim's condition says so
    TEXT(why, 768);
    if (csi_node_try_lock(request->volume_id) &&
        csi_mounts_look(request->target_path, &place, &why) && place.state == CSI_PLACE_MOUNTED &&
        csi_claim_parse(&claim, CSI_CLAIMS, request->volume_id, &why) &&
        csi_claim_open(&claim, F_UNLCK, &why) && !csi_claim_is_deleting(&claim) &&
        csi_shutdown_check_space(&claim, &still_full) &&
        csi_node_publish(&(struct csi_call){call->driver, request, NULL, &why}))
        csi_log("mounted %s again at %s", claim.path, request->target_path);
    if (why.length > 0)
        csi_log("cannot mount %s again: %s", request->volume_id, why.bytes);
}

// Each in a process of its own: it waits if the volume fills up again, and the looks must go on.
static void replace_placeholders(const struct csi_call *call)
{
    MOUNT_TABLE(mounts);
    mount_table_open(&mounts, MOUNT_TABLE_OWN);
    for (const struct mount_entry *each; (each = mount_table_next(&mounts)) != NULL;) {
        const PublishRequest *request = csi_shutdown_find_request(each);
        CLEANUP_CHILD struct child child = {.pid = 0};
        if (request == NULL ||
            child_fork(&child, &(struct child_options){.closes_files = true}) != 0)
            continue;
        if (child.pid == 0) {
            publish_again(call, request);
            _exit(EXIT_SUCCESS);
        }
        child_wait(&child, PUBLISH_WAIT_MS);
        child_detach(&child);
    }
}

static bool has_staged_disk(void)
{
    struct dirent **names;
    return scandir(CSI_RUN_DIRECTORY, &names, NULL, NULL) > 3; // ".", ".." and the locks
}

bool csi_node_free_stuck(const struct csi_call *call)
{
    struct csi_volume *volumes;
    if (!has_staged_disk())
        return true;
    replace_placeholders(call);
    size_t count = csi_volume_list(&volumes);
    for (size_t i = 0; i < count; i++) {
        TEXT(why, 768);
        if (!csi_volume_check(&volumes[i], &why)) // its writes wait for more than space
            continue;
        struct json_object *list = csi_volume_ask(&volumes[i], "export-list", NULL, &why);
        for (unsigned k = 0; k < json_count(list, "exports"); k++)
            look_at_export(json_element(list, "exports", k), &why);
        if (why.length > 0)
            csi_log("cannot look after the writes that wait for space: %s", why.bytes);
    }
    return true;
}
