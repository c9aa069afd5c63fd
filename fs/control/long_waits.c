// SPDX-License-Identifier: Apache-2.0
#include "fs/control/long_waits.h"

#include <stdlib.h>

#include "base/error.h"
#include "base/json.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "fs/control/status.h"
#include "fs/control/status_volume.h"
#include "fs/control/wait_holders.h"
#include "fs/export/export.h"
#include "fs/fuse/fuse_server.h"
#include "fs/locks/lock_types.h"
#include "fs/locks/lock_waits.h"
#include "fs/locks/range_locks.h"
#include "fs/protocol/log_daemon.h"
#include "fs/volume/volume.h"

enum { ROWS_MAX = 200, LINES_MAX = 20 }; // of one answer, and of one round of logging

static const uint64_t long_ns = 30000000000;
static const uint64_t round_period_ns = 2000000000;

// A request, a wait for a lock, or a request with the lock that it waits for.
struct wait {
    const struct coroutine *coroutine;
    struct request_wait request; // `operation` is NULL if there is none
    struct lock_wait lock;       // `mark` is NULL if there is none
    struct wait_mark *mark;
};

struct waits {
    struct wait *each;
    size_t count, capacity;
    size_t lock_count; // the first ones; sorted by coroutine while requests are added
};

// --- collecting ----------------------------------------------------------------------------------

static struct wait *add(struct waits *waits)
{
    if (waits->count == waits->capacity) {
        waits->capacity = waits->capacity == 0 ? 16 : 2 * waits->capacity;
        waits->each = memory_resize(waits->each, waits->capacity, sizeof(*waits->each));
    }
    waits->each[waits->count] = (struct wait){.mark = NULL};
    return &waits->each[waits->count++];
}

static int compare_coroutines(const void *a, const void *b)
{
    uintptr_t first = (uintptr_t)((const struct wait *)a)->coroutine;
    uintptr_t second = (uintptr_t)((const struct wait *)b)->coroutine;
    return (first > second) - (first < second);
}

static int compare_ages(const void *a, const void *b)
{
    uint64_t first = ((const struct wait *)a)->mark->since_ns;
    uint64_t second = ((const struct wait *)b)->mark->since_ns;
    return (first > second) - (first < second);
}

static void add_lock(void *context, const struct lock_wait *lock)
{
    *add(context) = (struct wait){.coroutine = lock->coroutine, .lock = *lock, .mark = lock->mark};
}

static void add_request(void *context, const struct request_wait *request)
{
    struct waits *waits = context;
    struct wait key = {.coroutine = request->coroutine}, *wait = NULL;
    if (waits->lock_count > 0 && request->coroutine != NULL)
        wait = bsearch(&key, waits->each, waits->lock_count, sizeof(key), compare_coroutines);
    if (wait == NULL)
        wait = add(waits);
    wait->request = *request;
    wait->mark = request->mark;
}

// Oldest first. The marks are valid until the core goes on.
static struct waits collect(const struct status_source *source)
{
    struct waits waits = {.each = NULL};
    if (source->locks != NULL && source->volume->locks != NULL)
        lock_table_visit_waits(source->volume->locks, add_lock, &waits);
    waits.lock_count = waits.count;
    if (waits.count > 0)
        qsort(waits.each, waits.count, sizeof(*waits.each), compare_coroutines);
    if (source->fuse != NULL)
        fuse_server_visit_waits(source->fuse, add_request, &waits);
    if (source->exports != NULL)
        exports_visit_waits(source->exports, add_request, &waits);
    if (waits.count > 0)
        qsort(waits.each, waits.count, sizeof(*waits.each), compare_ages);
    return waits;
}

// --- words ---------------------------------------------------------------------------------------

static void describe_waiter(const struct wait *wait, struct text *text)
{
    if (wait->request.exported != NULL)
        text_add(text, "%s of export %.200s", wait->request.operation, wait->request.exported);
    else if (wait->request.operation != NULL)
        text_add(text, "%s of inode %llu by process %u", wait->request.operation,
                 (unsigned long long)wait->request.inode, wait->request.pid);
    else
        text_add(text, "%s", wait->lock.waiter != NULL ? wait->lock.waiter : "another node");
}

static void describe_lock(const struct status_source *source, const struct lock_wait *lock,
                          struct text *text)
{
    text_add(text, "lock %s %llu, ", lock_type_of(lock->name.type)->name,
             (unsigned long long)lock->name.id);
    if (lock->holder_count == 1)
        text_add(text, "held on this node for %s", lock->last_holder);
    else if (lock->holder_count > 1)
        text_add(text, "held on this node by %u operations, last taken for %s", lock->holder_count,
                 lock->last_holder);
    else if (lock->is_recalling)
        text_add(text, "waiting for this node's kernel to invalidate its cached pages");
    else if (lock->is_demoting || !lock->is_requested)
        text_add(text, "which this node releases when its I/O and write-back have completed");
    else
        wait_holders_of_lock(source->locks, lock->name, text);
}

static void describe_range(const struct status_source *source, const struct range_lock *range,
                           struct text *text)
{
    text_add(text, "%s ", range->is_exclusive ? "an exclusive" : "a shared");
    if (range->space == RANGE_LOCK_FLOCK)
        text_add(text, "flock lock, ");
    else if (range->end == UINT64_MAX)
        text_add(text, "fcntl lock from byte %llu to the end of the file, ",
                 (unsigned long long)range->start);
    else
        text_add(text, "fcntl lock on bytes %llu-%llu, ", (unsigned long long)range->start,
                 (unsigned long long)range->end);
    wait_holders_of_range(source->locks, range, text);
}

static const char *const cause_texts[] = {
    [REQUEST_IN_OPERATION] = "I/O on the LUN, a commit, a thaw or the kernel (see `lunfs nodes`)",
    [REQUEST_AT_GATE] = "the lease: I/O is suspended (see `lunfs nodes`)",
    [REQUEST_ON_LUN] = "I/O on the LUN",
    [REQUEST_ON_DEVICE] = "I/O on the exported device",
    [REQUEST_FOR_SPACE] = "free space or quota (see `lunfs df`)",
    [REQUEST_FOR_RANGE] = "an fcntl or flock lock",
    [REQUEST_FOR_RANGE_MASTER] =
        "the master of the file's fcntl and flock locks (see `lunfs nodes`)",
};

static void describe_cause(const struct status_source *source, const struct wait *wait,
                           struct text *text)
{
    if (wait->lock.mark != NULL)
        describe_lock(source, &wait->lock, text);
    else if (wait->request.cause == REQUEST_FOR_RANGE && source->locks != NULL)
        describe_range(source, wait->request.range, text);
    else
        text_add(text, "%s", cause_texts[wait->request.cause]);
}

static uint64_t age_ns(const struct status_source *source, const struct wait *wait)
{
    return environment_boot_ns(source->volume->environment) - wait->mark->since_ns;
}

// --- the list ------------------------------------------------------------------------------------

static struct json_object *row_of(const struct status_source *source, const struct wait *wait)
{
    struct json_object *row = json_object_new_object();
    TEXT(waiter, 256);
    TEXT(cause, 256);
    describe_waiter(wait, &waiter);
    describe_cause(source, wait, &cause);
    TEXT(named, 512);
    log_daemon_add_node_names(source->log, cause.bytes, &named);
    json_add_number(row, "waited_ms", age_ns(source, wait) / 1000000);
    json_add_text(row, "waiter", waiter.bytes);
    json_add_text(row, "waits_for", named.bytes);
    if (wait->request.exported != NULL)
        json_add_text(row, "export", wait->request.exported);
    else if (wait->request.operation != NULL)
        json_add_number(row, "pid", wait->request.pid);
    if (wait->request.inode != 0)
        json_add_number(row, "inode", wait->request.inode);
    if (wait->lock.mark != NULL) {
        json_add_text(row, "type", lock_type_of(wait->lock.name.type)->name);
        json_add_number(row, "id", wait->lock.name.id);
    }
    return row;
}

void long_waits_to_json(const struct status_source *source, struct json_object *result)
{
    struct waits waits = collect(source);
    struct json_object *rows = json_add_array(result, "waiters");
    for (size_t i = 0; i < waits.count && i < ROWS_MAX; i++)
        json_object_array_add(rows, row_of(source, &waits.each[i]));
    json_add_number(result, "count", waits.count);
    json_add_flag(result, "truncated", waits.count > ROWS_MAX);
    free(waits.each);
}

// --- the log -------------------------------------------------------------------------------------

struct long_waits {
    struct environment_timer timer; // first
    const struct status_source *source;
};

static void log_wait(const struct status_source *source, const struct wait *wait)
{
    TEXT(line, 512);
    describe_waiter(wait, &line);
    text_add(&line, " has waited %llu s for ",
             (unsigned long long)age_ns(source, wait) / 1000000000);
    describe_cause(source, wait, &line);
    log_line(source->volume->log, LOG_LEVEL_WARNING, ERROR_LONG_WAIT, "%s", line.bytes);
}

static void arm(struct long_waits *watch)
{
    struct environment *environment = watch->source->volume->environment;
    environment_timer_arm(environment, &watch->timer,
                          environment_boot_ns(environment) + round_period_ns);
}

static void on_timer(struct environment_timer *timer)
{
    struct long_waits *watch = (struct long_waits *)timer;
    const struct status_source *source = watch->source;
    struct waits waits = collect(source);
    size_t new_count = 0;
    for (size_t i = 0; i < waits.count && age_ns(source, &waits.each[i]) >= long_ns; i++) {
        struct wait *wait = &waits.each[i];
        if (!wait->mark->is_logged && new_count++ < LINES_MAX)
            log_wait(source, wait);
        wait->mark->is_logged = true;
    }
    if (new_count > LINES_MAX)
        log_line(source->volume->log, LOG_LEVEL_WARNING, ERROR_LONG_WAIT,
                 "other requests that have waited as long: %zu (see `lunfs locks --waiters`)",
                 new_count - LINES_MAX);
    free(waits.each);
    arm(watch);
}

struct long_waits *long_waits_new(const struct status_source *source)
{
    struct long_waits *watch = memory_new(sizeof(*watch));
    watch->timer.fire = on_timer;
    watch->source = source;
    arm(watch);
    return watch;
}

void long_waits_free(struct long_waits *watch)
{
    if (watch != NULL)
        environment_timer_disarm(watch->source->volume->environment, &watch->timer);
    free(watch);
}
