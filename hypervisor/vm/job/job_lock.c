// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/job/job_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/siphash.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_file.h"

#define LOCKS "vms.lock"

// A killed holder's lock goes a moment after its process, so even a long job is waited for briefly.
enum { RANGE_BYTES = 8, HASH_BITS = 59, SHORT_JOB_MS = 30000, LONG_JOB_MS = 500, REST_MS = 10 };

static const struct {
    short type;
    unsigned patience_ms;
    int code;
    const char *obstacle;
} classes[JOB_CLASSES] = {
    [JOB_EXCLUSIVE] = {F_WRLCK, SHORT_JOB_MS, CODE_BUSY, "another command is changing this VM"},
    [JOB_SETTINGS] = {F_WRLCK, SHORT_JOB_MS, CODE_BUSY, "another command is changing this VM"},
    [JOB_COPY] = {F_RDLCK, SHORT_JOB_MS, CODE_BUSY, "a snapshot or clone of the VM is in progress"},
    [JOB_MOVE] = {F_WRLCK, LONG_JOB_MS, CODE_BUSY, "another command is moving this VM's disks"},
    [JOB_MIGRATION] = {F_RDLCK, LONG_JOB_MS, CODE_MOVE_IN_PROGRESS,
                       "a migration or save of the VM is in progress"},
};

static struct job_lock *innermost;

static struct flock range_of(const char *id, enum job_class class)
{
    static const uint8_t key[16];
    uint64_t hash = siphash24(key, id, strlen(id)) >> (64 - HASH_BITS);
    return (struct flock){.l_type = classes[class].type,
                          .l_start = (off_t)(hash * RANGE_BYTES + class),
                          .l_len = class == JOB_EXCLUSIVE ? JOB_CLASSES : 1};
}

static bool is_step_of_held(const char *id)
{
    const struct job_lock *lock = innermost;
    while (lock != NULL && strcmp(lock->id, id) != 0)
        lock = lock->outer;
    return lock != NULL;
}

// A descriptor or -errno.
static int open_locks(const char *volume)
{
    CLEANUP_CLOSE int folder = record_folder_open(volume, JOB_FOLDER, true);
    return folder >= 0 ? path_beneath_open(folder, LOCKS, O_RDWR | O_CREAT, 0600) : -errno;
}

// 0, -EAGAIN with the class that is in the way, or another -errno.
static int try_range(int file, struct flock range, enum job_class *obstacle)
{
    while (TEMP_FAILURE_RETRY(fcntl(file, F_OFD_SETLK, &range)) != 0) {
        struct flock held = range;
        if (errno != EAGAIN || TEMP_FAILURE_RETRY(fcntl(file, F_OFD_GETLK, &held)) != 0)
            return -errno;
        if (held.l_type != F_UNLCK) {
            *obstacle = MIN(held.l_start % RANGE_BYTES, JOB_CLASSES - 1);
            return -EAGAIN;
        }
    }
    return 0;
}

bool job_lock_take(struct job_lock *lock, const char *path, const char *id, enum job_class class,
                   bool waits, struct text *why)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    enum job_class obstacle = JOB_EXCLUSIVE;
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (geteuid() == 0 && !is_step_of_held(id))
        mount_type_find_volume(path, &volume);
    if (volume.count == 0)
        return true;
    int file = open_locks(volume.each[0]), result = MIN(file, 0);
    if (code_of_errno(result) == CODE_VOLUME_FULL || code_of_errno(result) == CODE_PERMISSION)
        return true;
    while (file >= 0 && (result = try_range(file, range_of(id, class), &obstacle)) == -EAGAIN &&
           waits && clock_now_ms(CLOCK_MONOTONIC) - begun_ms < classes[obstacle].patience_ms)
        poll(NULL, 0, REST_MS);
    if (result == 0) {
        lock->is_held = true;
        lock->file = file;
        text_copy(lock->id, sizeof(lock->id), id);
        lock->outer = innermost;
        innermost = lock;
        return true;
    }
    if (result == -EAGAIN)
        text_fail(why, classes[obstacle].code, "%s: %s; try again when it has finished", path,
                  classes[obstacle].obstacle);
    else
        text_fail(why, code_of_errno(result), "%s/" RECORD_ROOT "/" JOB_FOLDER "/" LOCKS ": %s",
                  volume.each[0], path_beneath_error_text(result));
    cleanup_close_descriptor(&file);
    return false;
}

static void leave(struct job_lock *lock)
{
    struct job_lock **link = &innermost;
    while (*link != lock)
        link = &(*link)->outer;
    *link = lock->outer;
    close(lock->file);
    lock->is_held = false;
}

// Closing would release it only later, and not while a child has the descriptor.
void job_lock_release(struct job_lock *lock)
{
    if (!lock->is_held)
        return;
    fcntl(lock->file, F_OFD_SETLK, &(struct flock){.l_type = F_UNLCK});
    leave(lock);
}

void job_lock_leave_all(void)
{
    while (innermost != NULL)
        leave(innermost);
}
