// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/inode_locks.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

enum { FETCHED_AT_ONCE = 64 };

static int compare(const void *a, const void *b)
{
    const struct inode_lock *x = a, *y = b;
    return x->number < y->number ? -1 : x->number > y->number;
}

static size_t at_most(size_t value, size_t limit)
{
    return value < limit ? value : limit;
}

// Merges each two neighbouring sorted runs of `width` numbers.
static void merge_runs(struct scheduler *scheduler, const uint64_t *from, uint64_t *to,
                       size_t count, size_t width)
{
    for (size_t first = 0; first < count; first += 2 * width) {
        size_t middle = at_most(first + width, count), end = at_most(middle + width, count);
        for (size_t i = first, left = first, right = middle; i < end; i++) {
            bool takes_left = left < middle && (right == end || from[left] <= from[right]);
            to[i] = takes_left ? from[left++] : from[right++];
            coroutine_pause_in_loop(scheduler, i);
        }
    }
}

// A sorted copy. qsort(3) cannot pause, and there may be half a million numbers.
static uint64_t *sorted_copy(struct scheduler *scheduler, const uint64_t *numbers, size_t count)
{
    uint64_t *sorted = memory_resize(NULL, count + 1, sizeof(*sorted));
    uint64_t *spare = memory_resize(NULL, count + 1, sizeof(*spare));
    memcpy(sorted, numbers, count * sizeof(*sorted));
    for (size_t width = 1; width < count; width *= 2) {
        uint64_t *merged = spare;
        merge_runs(scheduler, sorted, merged, count, width);
        spare = sorted;
        sorted = merged;
    }
    free(spare);
    return sorted;
}

// Sorted, each number once.
static void list(struct inode_locks *locks, const uint64_t *numbers, size_t count)
{
    struct scheduler *scheduler = locks->volume->scheduler;
    uint64_t *sorted = sorted_copy(scheduler, numbers, count);
    locks->locks = memory_resize(NULL, count + 1, sizeof(*locks->locks));
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && sorted[i] == sorted[i - 1])
            locks->locks[locks->count - 1].uses++;
        else
            locks->locks[locks->count++] = (struct inode_lock){.number = sorted[i], .uses = 1};
        coroutine_pause_in_loop(scheduler, i);
    }
    free(sorted);
}

static struct inode_lock *find(const struct inode_locks *locks, uint64_t number)
{
    struct inode_lock key = {.number = number};
    return bsearch(&key, locks->locks, locks->count, sizeof(*locks->locks), compare);
}

static int take(struct inode_locks *locks, struct inode_lock *lock, unsigned flags)
{
    lock->lock = cluster_lock_get(locks->volume->locks, lock_name_inode(lock->number));
    int result = cluster_lock_acquire(lock->lock, LOCK_EXCLUSIVE, LOCK_INTERRUPTIBLE | flags);
    if (result != 0) {
        cluster_lock_put(lock->lock);
        lock->lock = NULL;
    }
    return result;
}

// One round trip for each lock would keep the holders of the first ones waiting for all.
static void fetch(const struct inode_locks *locks, size_t first)
{
    struct lock_name names[FETCHED_AT_ONCE];
    size_t count = at_most(locks->count - first, FETCHED_AT_ONCE);
    for (size_t i = 0; i < count; i++)
        names[i] = lock_name_inode(locks->locks[first + i].number);
    cluster_lock_prefetch(locks->volume->locks, names, count, LOCK_EXCLUSIVE, 0);
}

static int take_all(struct inode_locks *locks, unsigned flags)
{
    int result = 0;
    for (size_t i = 0; i < locks->count && result == 0; i++) {
        if (locks->count > FETCHED_AT_ONCE && i % FETCHED_AT_ONCE == 0)
            fetch(locks, i);
        result = take(locks, &locks->locks[i], flags);
        coroutine_pause_in_loop(locks->volume->scheduler, i);
    }
    return result;
}

static void let_go(struct inode_lock *lock)
{
    if (lock->lock == NULL)
        return;
    cluster_lock_release(lock->lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock->lock);
    lock->lock = NULL;
}

int inode_locks_acquire(struct inode_locks *locks, struct volume *volume, const uint64_t *numbers,
                        size_t count)
{
    *locks = (struct inode_locks){.volume = volume};
    int result = freeze_enter(volume->freeze);
    if (result != 0)
        return result;
    list(locks, numbers, count);
    result = take_all(locks, 0);
    if (result != 0)
        inode_locks_release(locks);
    return result;
}

// From the back, so that each moves once.
static void merge(struct inode_locks *locks, const struct inode_locks *added)
{
    size_t old = locks->count, new = added->count;
    locks->count += new;
    locks->locks = memory_resize(locks->locks, locks->count + 1, sizeof(*locks->locks));
    for (size_t i = locks->count; new > 0; i--) {
        bool takes_old = old > 0 && locks->locks[old - 1].number > added->locks[new - 1].number;
        locks->locks[i - 1] = takes_old ? locks->locks[--old] : added->locks[--new];
    }
}

int inode_locks_add(struct inode_locks *locks, const uint64_t *numbers, size_t count,
                    unsigned patience)
{
    struct inode_locks added = {.volume = locks->volume};
    list(&added, numbers, count);
    int result = take_all(&added, lock_patience(patience));
    merge(locks, &added);
    free(added.locks);
    return result;
}

void inode_locks_keep(struct inode_locks *locks, const uint64_t *numbers, size_t count)
{
    struct scheduler *scheduler = locks->volume->scheduler;
    for (size_t i = 0; i < locks->count; i++)
        locks->locks[i].uses = 0;
    for (size_t i = 0; i < count; i++) {
        find(locks, numbers[i])->uses++;
        coroutine_pause_in_loop(scheduler, i);
    }
    for (size_t i = 0; i < locks->count; i++) {
        if (locks->locks[i].uses == 0)
            let_go(&locks->locks[i]);
        coroutine_pause_in_loop(scheduler, i);
    }
}

size_t inode_locks_index(const struct inode_locks *locks, uint64_t number)
{
    return (size_t)(find(locks, number) - locks->locks);
}

unsigned inode_locks_uses(const struct inode_locks *locks, uint64_t number)
{
    const struct inode_lock *lock = find(locks, number);
    return lock != NULL ? lock->uses : 0;
}

bool inode_locks_are_wanted(const struct inode_locks *locks)
{
    for (size_t i = 0; i < locks->count; i++) {
        if (locks->locks[i].lock != NULL && cluster_lock_is_wanted(locks->locks[i].lock))
            return true;
    }
    return false;
}

bool inode_locks_is_wanted(const struct inode_locks *locks, uint64_t number)
{
    const struct inode_lock *lock = find(locks, number);
    return lock != NULL && lock->lock != NULL && cluster_lock_is_wanted(lock->lock);
}

void inode_locks_drop(struct inode_locks *locks, uint64_t number)
{
    struct inode_lock *lock = find(locks, number);
    if (lock != NULL && --lock->uses == 0)
        let_go(lock);
}

void inode_locks_release(struct inode_locks *locks)
{
    for (size_t i = locks->count; i > 0; i--) {
        let_go(&locks->locks[i - 1]);
        coroutine_pause_in_loop(locks->volume->scheduler, i - 1);
    }
    free(locks->locks);
    locks->locks = NULL;
    freeze_leave(locks->volume->freeze);
}
