// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_held_locks.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "base/hash_limit.h"
#include "base/memory.h"
#include "fs/fuse/fuse_budgets.h"
#include "fs/fuse/fuse_state.h"

struct entry {
    LIST_ENTRY(entry) link;
    struct fuse_lock_record *record;
    uint32_t project;
};

LIST_HEAD(entries, entry);

struct locked_inode {
    UT_hash_handle hh;
    uint64_t number;
    struct entries entries;
};

struct fuse_held_locks {
    struct fuse_state *state;
    struct fuse_budgets *budgets;
    struct locked_inode *by_number;
    struct entries unused; // records below state->lock_count
};

static struct locked_inode *find(const struct fuse_held_locks *held, uint64_t number)
{
    struct locked_inode *inode;
    HASH_FIND(hh, held->by_number, &number, sizeof(number), inode);
    return inode;
}

static void enter(struct fuse_held_locks *held, struct entry *entry)
{
    struct locked_inode *inode = find(held, entry->record->inode);
    if (inode == NULL) {
        inode = memory_new(sizeof(*inode));
        inode->number = entry->record->inode;
        HASH_ADD(hh, held->by_number, number, sizeof(inode->number), inode);
    }
    LIST_INSERT_HEAD(&inode->entries, entry, link);
    fuse_budgets_count(held->budgets, FUSE_BUDGET_LOCKS, entry->project, 1);
}

static void drop(struct fuse_held_locks *held, struct entry *entry)
{
    atomic_store(&entry->record->is_used, 0);
    fuse_budgets_count(held->budgets, FUSE_BUDGET_LOCKS, entry->project, -1);
    LIST_REMOVE(entry, link);
    LIST_INSERT_HEAD(&held->unused, entry, link);
}

static void forget_if_unlocked(struct fuse_held_locks *held, struct locked_inode *inode)
{
    if (!LIST_EMPTY(&inode->entries))
        return;
    HASH_DEL(held->by_number, inode);
    free(inode);
}

static struct entry *take_unused(struct fuse_held_locks *held)
{
    struct entry *entry = LIST_FIRST(&held->unused);
    if (entry != NULL) {
        LIST_REMOVE(entry, link);
    } else if (held->state->lock_count < FUSE_STATE_LOCKS) {
        entry = memory_new(sizeof(*entry));
        entry->record = &held->state->locks[held->state->lock_count++];
    }
    return entry;
}

static const struct entry *store(struct fuse_held_locks *held, const struct range_lock *lock,
                                 uint32_t project)
{
    struct entry *entry = take_unused(held);
    if (entry == NULL) {
        struct fuse_file_record *file = fuse_state_file(held->state, lock->handle);
        if (file != NULL)
            file->has_unrecorded_locks = 1;
        return NULL;
    }
    struct fuse_lock_record *record = entry->record;
    entry->project = project;
    record->pid = lock->pid;
    record->inode = lock->inode;
    record->owner = lock->owner;
    record->file_id = lock->handle;
    record->start = lock->start;
    record->end = lock->end;
    record->space = lock->space;
    record->is_exclusive = lock->is_exclusive;
    atomic_store(&record->is_used, 1);
    enter(held, entry);
    return entry;
}

static struct range_lock lock_of(const struct fuse_lock_record *record)
{
    return (struct range_lock){
        .inode = record->inode,
        .owner = record->owner,
        .handle = record->file_id,
        .start = record->start,
        .end = record->end,
        .pid = record->pid,
        .space = (enum range_lock_space)record->space,
        .is_exclusive = record->is_exclusive != 0,
    };
}

static void cut(struct fuse_held_locks *held, struct entry *entry, const struct range_lock *range)
{
    struct fuse_lock_record *record = entry->record;
    bool keeps_head = record->start<range->start, keeps_tail = record->end> range->end;
    if (keeps_head && keeps_tail) {
        struct range_lock tail = lock_of(record);
        tail.start = range->end + 1;
        store(held, &tail, entry->project);
    }
    if (keeps_head)
        record->end = range->start - 1;
    else if (keeps_tail)
        record->start = range->end + 1;
    else
        drop(held, entry);
}

static void remove_others(struct fuse_held_locks *held, const struct range_lock *range,
                          const struct entry *kept)
{
    struct locked_inode *inode = find(held, range->inode);
    struct entry *entry, *next;
    if (inode == NULL)
        return;
    for (entry = LIST_FIRST(&inode->entries); entry != NULL; entry = next) {
        const struct fuse_lock_record *record = entry->record;
        next = LIST_NEXT(entry, link);
        if (entry != kept && record->owner == range->owner && record->space == range->space &&
            record->start <= range->end && record->end >= range->start)
            cut(held, entry, range);
    }
    forget_if_unlocked(held, inode);
}

void fuse_held_locks_add(struct fuse_held_locks *held, const struct range_lock *lock,
                         uint32_t project)
{
    remove_others(held, lock, store(held, lock, project));
}

bool fuse_held_locks_would_split(const struct fuse_held_locks *held, const struct range_lock *range)
{
    const struct locked_inode *inode = find(held, range->inode);
    const struct entry *entry;
    if (inode == NULL)
        return false;
    LIST_FOREACH (entry, &inode->entries, link) {
        const struct fuse_lock_record *record = entry->record;
        if (record->owner == range->owner && record->space == range->space &&
            record->start < range->start && record->end > range->end)
            return true;
    }
    return false;
}

void fuse_held_locks_remove(struct fuse_held_locks *held, const struct range_lock *range)
{
    remove_others(held, range, NULL);
}

void fuse_held_locks_remove_handle(struct fuse_held_locks *held, uint64_t number, uint64_t handle)
{
    struct locked_inode *inode = find(held, number);
    struct entry *entry, *next;
    if (inode == NULL)
        return;
    for (entry = LIST_FIRST(&inode->entries); entry != NULL; entry = next) {
        next = LIST_NEXT(entry, link);
        if (entry->record->file_id == handle)
            drop(held, entry);
    }
    forget_if_unlocked(held, inode);
}

bool fuse_held_locks_visit(struct fuse_held_locks *held, uint64_t number,
                           bool (*visit)(void *context, const struct range_lock *lock),
                           void *context)
{
    const struct locked_inode *inode = find(held, number);
    const struct entry *entry;
    if (inode == NULL)
        return true;
    LIST_FOREACH (entry, &inode->entries, link) {
        struct range_lock lock = lock_of(entry->record);
        if (!visit(context, &lock))
            return false;
    }
    return true;
}

struct fuse_held_locks *fuse_held_locks_new(struct fuse_state *state, struct fuse_budgets *budgets)
{
    struct fuse_held_locks *held = memory_new(sizeof(*held));
    held->state = state;
    held->budgets = budgets;
    for (uint32_t i = 0; i < fuse_state_count(&state->lock_count, FUSE_STATE_LOCKS); i++) {
        struct entry *entry = memory_new(sizeof(*entry));
        entry->record = &state->locks[i];
        const struct fuse_file_record *file = fuse_state_file(state, entry->record->file_id);
        if (file == NULL || file->state != FUSE_FILE_OPEN)
            atomic_store(&entry->record->is_used, 0);
        if (entry->record->is_used)
            enter(held, entry);
        else
            LIST_INSERT_HEAD(&held->unused, entry, link);
    }
    return held;
}

static void free_entries(struct entries *entries)
{
    struct entry *next = LIST_FIRST(entries);
    while (next != NULL) {
        struct entry *entry = next;
        next = LIST_NEXT(entry, link);
        free(entry);
    }
}

void fuse_held_locks_free(struct fuse_held_locks *held)
{
    struct locked_inode *next = held->by_number;
    HASH_CLEAR(hh, held->by_number);
    while (next != NULL) {
        struct locked_inode *inode = next;
        next = inode->hh.next;
        free_entries(&inode->entries);
        free(inode);
    }
    free_entries(&held->unused);
    free(held);
}

static bool is_shared(void *, const struct range_lock *lock)
{
    return !lock->is_exclusive;
}

bool fuse_held_locks_has_exclusive(struct fuse_held_locks *held, uint64_t inode)
{
    return !fuse_held_locks_visit(held, inode, is_shared, NULL);
}
