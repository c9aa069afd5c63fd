// SPDX-License-Identifier: Apache-2.0
#include "base/host/cached_result.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/json.h"
#include "base/text.h"

enum { PAUSE_FACTOR = 20, PAUSE_S_MAX = 300 };

// Unlike the time of day it never jumps, and the files do not outlive a boot.
static int64_t now_s(void)
{
    return clock_now(CLOCK_BOOTTIME).tv_sec;
}

// The lock file holds the time at which the next run is due.
static int open_lock(const struct cached_result *cache)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s.lock", cache->path);
    return open(path.bytes, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
}

static bool is_due(int lock)
{
    int64_t due_s;
    return pread(lock, &due_s, sizeof(due_s), 0) != sizeof(due_s) || now_s() >= due_s;
}

static bool store(const struct cached_result *cache, struct json_object *result)
{
    TEXT(partial, PATH_MAX);
    text_add(&partial, "%s.new", cache->path);
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    json_add_signed(record, "boot_time_s", now_s());
    json_object_object_add(record, "result", result);
    struct draft_content content = {
        .mode = cache->mode, .temporary = partial.bytes, .is_volatile = true};
    content.bytes = json_record_encode(record, JSON_C_TO_STRING_PLAIN, &content.length);
    return draft_replace(AT_FDCWD, cache->path, &content) == 0;
}

// Under the lock.
static bool run(const struct cached_result *cache, int lock)
{
    int64_t began_s = now_s();
    struct json_object *result = cache->produce(cache->context);
    bool is_stored = result != NULL && store(cache, result);
    int64_t pause_s = PAUSE_FACTOR * (now_s() - began_s - 1);
    pause_s = cache->interval_s > 0 ? pause_s : 0;
    pause_s = pause_s > PAUSE_S_MAX ? PAUSE_S_MAX : pause_s; // it may have waited out a stall
    int64_t due_s = now_s() + (pause_s > cache->interval_s ? pause_s : cache->interval_s);
    return pwrite(lock, &due_s, sizeof(due_s), 0) == sizeof(due_s) && is_stored;
}

// `done` closes when the process ends.
static void run_detached(const struct cached_result *cache, int done)
{
    enum { DONE = STDERR_FILENO + 1 };
    if (setsid() < 0 || chdir("/") != 0 || dup2(done, DONE) < 0)
        return;
    closefrom(DONE + 1);
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int standard = STDIN_FILENO; standard <= STDERR_FILENO; standard++)
        dup2(nothing, standard);
    int lock = open_lock(cache);
    if (lock >= 0 && flock(lock, LOCK_EX | LOCK_NB) == 0 && is_due(lock))
        run(cache, lock);
}

void cached_result_renew_if_due(const struct cached_result *cache, int wait_ms)
{
    CLEANUP_CLOSE int lock = open_lock(cache);
    int done[2];
    if (lock < 0 || !is_due(lock) || pipe2(done, O_CLOEXEC) != 0)
        return;
    pid_t child = fork();
    if (child == 0) {
        if (fork() == 0)
            run_detached(cache, done[1]);
        _exit(0);
    }
    close(done[1]);
    if (child > 0 && waitpid(child, NULL, 0) == child)
        poll(&(struct pollfd){.fd = done[0], .events = POLLIN}, 1, wait_ms);
    close(done[0]);
}

bool cached_result_renew(const struct cached_result *cache)
{
    CLEANUP_CLOSE int lock = open_lock(cache);
    return lock >= 0 && flock(lock, LOCK_EX) == 0 && run(cache, lock);
}

struct json_object *cached_result_read(const struct cached_result *cache, uint64_t *age_s)
{
    CLEANUP_CLOSE int file = open(cache->path, O_RDONLY | O_CLOEXEC);
    struct json_object *record = file >= 0 ? json_object_from_fd(file) : NULL;
    struct json_object *result = json_object_get(json_object_object_get(record, "result"));
    int64_t age = now_s() - json_signed(record, "boot_time_s");
    *age_s = age > 0 ? (uint64_t)age : 0;
    json_object_put(record);
    return result;
}
