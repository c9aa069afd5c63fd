// SPDX-License-Identifier: Apache-2.0
// The table of a mount's locks: which there are, those that nobody uses and that are kept all the
// same, waiting until any of them changes, and the end of all. Who may hold a lock is in
// lock_pump.c.
#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/hash_limit.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "fs/cache/cache.h"
#include "fs/locks/cluster_lock_private.h"
#include "fs/locks/interruptible.h"
#include "fs/locks/lock_types.h"

// Idle rights kept before the oldest are given back: so many more than the cache has blocks, for
// a right that goes takes its blocks along.
enum { IDLE_LOCKS_MIN = 65536 };

static size_t idle_max(const struct lock_table *table, const struct idle_locks *idle)
{
    const struct cache *cache = table->volume->cache;
    return IDLE_LOCKS_MIN + (idle == &table->idle && cache != NULL ? cache_block_count(cache) : 0);
}

static struct idle_locks *idle_locks_of(const struct cluster_lock *lock)
{
    return lock->key.type == LOCK_OPEN ? &lock->table->idle_opens : &lock->table->idle;
}

// --- the table -------------------------------------------------------------------------------

struct lock_table *lock_table_new(struct volume *volume, struct lock_service *service)
{
    struct lock_table *table = calloc(1, sizeof(*table));
    CHECK(table != NULL);
    table->client = cluster_lock_client;
    table->service = service;
    table->volume = volume;
    table->next_cookie = 1;
    TAILQ_INIT(&table->idle.list);
    TAILQ_INIT(&table->idle_opens.list);
    TAILQ_INIT(&table->interruptible);
    wait_queue_init(&table->demoted);
    wait_queue_init(&table->let_in);
    wait_queue_init(&table->changed);
    service->client = &table->client;
    return table;
}

static void lock_free(struct cluster_lock *lock)
{
    struct lock_table *table = lock->table;
    lock_contention_detach(lock);
    if (lock->is_idle_linked) {
        TAILQ_REMOVE(&idle_locks_of(lock)->list, lock, idle_link);
        idle_locks_of(lock)->count--;
    }
    if (lock->cookie != 0)
        HASH_DELETE(by_cookie, table->by_cookie, lock);
    if (lock->is_contended)
        LIST_REMOVE(lock, contended_link);
    HASH_DELETE(by_key, table->by_key, lock);
    free(lock);
}

void lock_table_free(struct lock_table *table)
{
    struct cluster_lock *lock, *next;
    HASH_ITER (by_key, table->by_key, lock, next) {
        CHECK(TAILQ_EMPTY(&lock->waiters) && !is_going_down(lock));
        if (lock->object != NULL) {
            const struct lock_hooks *hooks = cluster_lock_hooks(lock);
            if (hooks->forget != NULL)
                hooks->forget(table->volume, lock);
        }
        lock_free(lock);
    }
    table->service->client = NULL; // of a mount that failed, the cluster holds rights for longer
    free(table);
}

void lock_table_note_change(struct lock_table *table)
{
    table->change_count++;
    wait_queue_wake_all(table->volume->scheduler, &table->changed);
}

// A lock that nobody uses or refers to: dropped if it carries no right, else kept as idle.
void cluster_lock_settle(struct cluster_lock *lock)
{
    struct lock_table *table = lock->table;
    bool is_idle = lock->references == 0 && !has_holders(lock) && TAILQ_EMPTY(&lock->waiters) &&
                   !is_changing_mode(lock);
    if (is_idle && lock->right == RIGHT_NONE) {
        lock_free(lock);
        return;
    }
    if (is_idle == lock->is_idle_linked)
        return;
    lock->is_idle_linked = is_idle;
    if (is_idle) {
        if (lock->is_missed)
            lock_table_note_change(table);
        lock->is_missed = false;
        TAILQ_INSERT_TAIL(&idle_locks_of(lock)->list, lock, idle_link);
        idle_locks_of(lock)->count++;
    } else {
        TAILQ_REMOVE(&idle_locks_of(lock)->list, lock, idle_link);
        idle_locks_of(lock)->count--;
    }
}

static struct cluster_lock *find_or_make(struct lock_table *table, struct lock_name name)
{
    struct lock_key key = {.id = name.id, .type = name.type};
    struct cluster_lock *lock;
    HASH_FIND(by_key, table->by_key, &key, sizeof(key), lock);
    if (lock != NULL)
        return lock;
    lock = calloc(1, sizeof(*lock));
    CHECK(lock != NULL);
    lock->table = table;
    lock->key = key;
    lock->state = STATE_STABLE;
    lock->recall = STATE_NO_RECALL;
    TAILQ_INIT(&lock->waiters);
    HASH_ADD(by_key, table->by_key, key, sizeof(lock->key), lock);
    lock_contention_attach(lock);
    return lock;
}

struct cluster_lock *cluster_lock_get(struct lock_table *table, struct lock_name name)
{
    struct cluster_lock *lock = find_or_make(table, name);
    lock->references++;
    cluster_lock_settle(lock);
    return lock;
}

bool lock_table_has(const struct lock_table *table, struct lock_name name)
{
    const struct lock_key key = {.id = name.id, .type = name.type};
    struct cluster_lock *lock;
    HASH_FIND(by_key, table->by_key, &key, sizeof(key), lock);
    return lock != NULL && lock->right != RIGHT_NONE;
}

void cluster_lock_give_back(struct cluster_lock *lock)
{
    bool is_used = has_holders(lock) || !TAILQ_EMPTY(&lock->waiters) || is_changing_mode(lock);
    if (is_used || lock->right == RIGHT_NONE || lock->table->failure != 0)
        return;
    cluster_lock_start_demotion(lock, RIGHT_NONE);
    cluster_lock_settle(lock);
}

static void give_back_oldest(const struct lock_table *table, struct idle_locks *idle)
{
    struct cluster_lock *lock = TAILQ_FIRST(&idle->list);
    if (lock == NULL || table->failure != 0)
        return;
    cluster_lock_start_demotion(lock, RIGHT_NONE);
    cluster_lock_settle(lock);
}

void cluster_lock_put(struct cluster_lock *lock)
{
    struct lock_table *table = lock->table;
    struct idle_locks *idle = idle_locks_of(lock);
    CHECK(lock->references > 0);
    lock->references--;
    cluster_lock_settle(lock);
    if (idle->count > idle_max(table, idle))
        give_back_oldest(table, idle);
}

void cluster_lock_set_cookie(struct cluster_lock *lock, uint64_t cookie)
{
    struct lock_table *table = lock->table;
    if (lock->cookie != 0)
        HASH_DELETE(by_cookie, table->by_cookie, lock);
    lock->cookie = cookie;
    if (cookie != 0)
        HASH_ADD(by_cookie, table->by_cookie, cookie, sizeof(lock->cookie), lock);
}

// --- waiting for any change --------------------------------------------------------------------

uint64_t lock_table_changes(const struct lock_table *table)
{
    return table->change_count;
}

struct change_timer {
    struct environment_timer timer; // first
    struct lock_table *table;
    bool is_over;
};

static void change_timer_fire(struct environment_timer *timer)
{
    struct change_timer *self = (struct change_timer *)timer;
    self->is_over = true;
    wait_queue_wake_all(self->table->volume->scheduler, &self->table->changed);
}

static int wait_for_change(struct lock_table *table, unsigned flags)
{
    if ((flags & LOCK_INTERRUPTIBLE) != 0)
        return interruptible_wait(table->volume, &table->changed);
    wait_queue_wait(table->volume->scheduler, &table->changed);
    return 0;
}

int lock_table_wait_change(struct lock_table *table, uint64_t seen, uint64_t ns, unsigned flags)
{
    struct environment *environment = table->volume->environment;
    int result = 0;
    struct change_timer limit = {.timer.fire = change_timer_fire, .table = table};
    if (ns > 0)
        environment_timer_arm(environment, &limit.timer, environment_boot_ns(environment) + ns);
    while (table->change_count == seen && table->failure == 0 && !limit.is_over && result == 0)
        result = wait_for_change(table, flags);
    if (ns > 0)
        environment_timer_disarm(environment, &limit.timer);
    if (table->failure != 0)
        return table->failure;
    if (result != 0)
        return result;
    return table->change_count == seen ? -ETIMEDOUT : 0;
}

// --- the end of a mount ----------------------------------------------------------------------

enum { DEMOTIONS_AT_ONCE = 64, LOCKS_BEFORE_PAUSE = 4096 };

// Starts giving up some rights; false when none is left.
static bool start_some_demotions(struct lock_table *table)
{
    struct cluster_lock *lock, *next;
    unsigned started = 0;
    HASH_ITER (by_key, table->by_key, lock, next) {
        if (lock->right == RIGHT_NONE || is_changing_mode(lock))
            continue;
        CHECK(!has_holders(lock));
        cluster_lock_start_demotion(lock, RIGHT_NONE);
        cluster_lock_settle(lock);
        if (++started == DEMOTIONS_AT_ONCE)
            break;
    }
    return started > 0;
}

// For a walk over all locks (rule P4): the reference keeps `lock` in the table during the pause.
// Returns the lock behind it, and `lock` may be gone.
static struct cluster_lock *pause_at(struct cluster_lock *lock)
{
    lock->references++;
    coroutine_pause(lock->table->volume->scheduler);
    lock->references--;
    struct cluster_lock *next = lock->by_key.next;
    cluster_lock_settle(lock);
    return next;
}

// What was asked for ahead and not answered yet: the table must not be gone when the answer comes.
static bool is_asking(struct lock_table *table)
{
    struct cluster_lock *lock, *next;
    bool is_any = false;
    size_t seen = 0;
    for (lock = table->by_key; lock != NULL && table->failure == 0; lock = next) {
        next = lock->by_key.next;
        if (!is_requested(lock)) {
            if (++seen % LOCKS_BEFORE_PAUSE == 0)
                next = pause_at(lock);
            continue;
        }
        is_any = true;
        cluster_lock_cancel(lock);
    }
    return is_any;
}

static int take_back_requests(struct lock_table *table)
{
    uint64_t seen = table->change_count;
    while (table->failure == 0 && is_asking(table)) {
        lock_table_wait_change(table, seen, 0, 0);
        seen = table->change_count;
    }
    return table->failure;
}

int lock_table_release_all(struct lock_table *table)
{
    take_back_requests(table);
    while (table->failure == 0 && start_some_demotions(table))
        lock_table_wait_demotions(table);
    return table->failure;
}

bool lock_table_is_demoting(const struct lock_table *table)
{
    return table->demoting_count > 0;
}

void lock_table_wait_demotions(struct lock_table *table)
{
    while (table->demoting_count > 0)
        wait_queue_wait(table->volume->scheduler, &table->demoted);
}

void lock_table_fail(struct lock_table *table, int error)
{
    struct cluster_lock *lock, *next;
    table->failure = error;
    HASH_ITER (by_key, table->by_key, lock, next) {
        cluster_lock_fail_waiters(lock, error);
    }
    lock_table_note_change(table);
}

void lock_table_to_text(const struct lock_table *table, struct text *text)
{
    static const char *const rights[] = {"none", "shared", "together", "exclusive"};
    struct cluster_lock *lock, *next;
    HASH_ITER (by_key, table->by_key, lock, next) {
        text_add(text, "%s %llu %s", lock_type_of((uint32_t)lock->key.type)->name,
                 (unsigned long long)lock->key.id, rights[lock->right]);
        if (is_requested(lock))
            text_add(text, " wants %s", rights[lock->wanted]);
        if (has_holders(lock))
            text_add(text, " held by %u", lock->shared_holders + lock->has_exclusive_holder);
        if (lock->waiter_count > 0)
            text_add(text, " waited for by %u", lock->waiter_count);
        text_add(text, "%s\n", must_go_down(lock) ? " going" : "");
    }
}
