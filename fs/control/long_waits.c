// SPDX-License-Identifier: Apache-2.0
#include "fs/control/long_waits.h"

#include <json-c/json.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "dlm/dlm.h"
#include "fs/control/status.h"
#include "fs/control/status_volume.h"
#include "fs/fuse/fuse_server.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/lock_types.h"
#include "fs/locks/lock_waits.h"
#include "fs/volume/volume.h"

enum { ROWS_MAX = 200, LINES_MAX = 20 }; // of one answer, and of one round of logging

static const uint64_t long_ns = 30000000000;
static const uint64_t round_period_ns = 2000000000;

// A request, a wait for a lock, or a request with the lock that it waits for.
struct wait {
    const struct coroutine *coroutine;
    struct fuse_wait request; // `operation` is NULL if there is none
    struct lock_wait lock;    // `mark` is NULL if there is none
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

static void add_request(void *context, const struct fuse_wait *request)
{
    struct waits *waits = context;
    struct wait key = {.coroutine = request->coroutine}, *wait = NULL;
    if (waits->lock_count > 0)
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
    if (waits.count > 0)
        qsort(waits.each, waits.count, sizeof(*waits.each), compare_ages);
    return waits;
}

// --- words ---------------------------------------------------------------------------------------

static void describe_waiter(const struct wait *wait, struct text *text)
{
    if (wait->request.operation != NULL)
        text_add(text, "%s of inode %llu by process %u", wait->request.operation,
                 (unsigned long long)wait->request.inode, wait->request.pid);
    else
        text_add(text, "%s", wait->lock.waiter != NULL ? wait->lock.waiter : "another node");
}

struct holders {
    struct lock_name name;
    struct text *text;
    uint32_t self_node_id; // this node's own locks are visited first
    unsigned count;
};

static void add_holder(void *context, const struct dlm_lock_info *info)
{
    struct holders *holders = context;
    if (!info->is_master)
        holders->self_node_id = info->node.node_id;
    if (!info->is_master || info->is_range || info->granted == DLM_MODE_NONE ||
        info->name.type != holders->name.type || info->name.id != holders->name.id ||
        info->node.node_id == holders->self_node_id)
        return;
    text_add(holders->text, "%s %snode %u", holders->count++ == 0 ? "held by" : " and",
             info->is_dead ? "the dead " : "", info->node.node_id);
}

// Only the master of a lock knows who holds it.
static void describe_remote(const struct status_source *source, struct lock_name name,
                            struct text *text)
{
    const struct dlm_core *core = dlm_service_core(source->locks);
    struct holders holders = {.name = name, .text = text};
    uint32_t master = dlm_core_master_of(core, name).node_id;
    dlm_core_visit_locks(core, add_holder, &holders);
    if (holders.count == 0)
        text_add(text, "requested from node %u, whose `lunfs locks --all` shows the holder",
                 master);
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
        text_add(text, "whose pages this node's kernel has to drop first");
    else if (lock->is_demoting || !lock->is_requested)
        text_add(text, "which this node gives up when its I/O and write-back have ended");
    else
        describe_remote(source, lock->name, text);
}

static void describe_cause(const struct status_source *source, const struct wait *wait,
                           struct text *text)
{
    if (wait->lock.mark != NULL)
        describe_lock(source, &wait->lock, text);
    else if (wait->request.is_at_gate)
        text_add(text, "the lease: I/O is suspended (see `lunfs nodes`)");
    else
        text_add(text, "I/O on the LUN, a commit, a thaw or the kernel (see `lunfs nodes`)");
}

static uint64_t age_ns(const struct status_source *source, const struct wait *wait)
{
    return environment_boot_ns(source->volume->environment) - wait->mark->since_ns;
}

// --- the list ------------------------------------------------------------------------------------

static struct json_object *row_of(const struct status_source *source, const struct wait *wait)
{
    struct json_object *row = json_object_new_object();
    TEXT(waiter, 128);
    TEXT(cause, 256);
    describe_waiter(wait, &waiter);
    describe_cause(source, wait, &cause);
    status_add_number(row, "waited_ms", age_ns(source, wait) / 1000000);
    status_add_text(row, "waiter", waiter.bytes);
    status_add_text(row, "waits_for", cause.bytes);
    if (wait->request.operation != NULL) {
        status_add_number(row, "pid", wait->request.pid);
        status_add_number(row, "inode", wait->request.inode);
    }
    if (wait->lock.mark != NULL) {
        status_add_text(row, "type", lock_type_of(wait->lock.name.type)->name);
        status_add_number(row, "id", wait->lock.name.id);
    }
    return row;
}

void long_waits_to_json(const struct status_source *source, struct json_object *result)
{
    struct waits waits = collect(source);
    struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < waits.count && i < ROWS_MAX; i++)
        json_object_array_add(rows, row_of(source, &waits.each[i]));
    json_object_object_add(result, "waiters", rows);
    status_add_number(result, "count", waits.count);
    status_add_flag(result, "truncated", waits.count > ROWS_MAX);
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
                 "%zu more have waited as long: see `lunfs locks --waiters`",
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
