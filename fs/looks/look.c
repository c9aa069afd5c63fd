// SPDX-License-Identifier: Apache-2.0
#include "fs/looks/look.h"

#include <errno.h>
#include <string.h>

#include "base/sabotage.h"
#include "fs/cache/cache.h"
#include "fs/data/file_usage.h"
#include "fs/files/inode_table.h"
#include "fs/files/live_inode.h"
#include "fs/files/open_inode.h"
#include "fs/locks/lock_types.h"
#include "fs/looks/look_inode.h"
#include "fs/quota/quota.h"
#include "fs/quota/quota_shortage.h"
#include "fs/quota/quota_watch.h"
#include "fs/restart/restart_hold.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

static ssize_t look_under_lock(struct volume *volume, const struct glimpse_question *question,
                               struct glimpse_answer *answer)
{
    struct inode inode;
    struct lock_set set = {.flags = LOCK_FOR_LOOK};
    ssize_t result = live_inode_acquire(&inode, &set, volume, question->inode, LOCK_SHARED);
    if (result != 0)
        return result;
    result = look_inode_answer(&inode, question, answer);
    live_inode_release(&inode, &set);
    return result;
}

// --- this node's looks ---------------------------------------------------------------------------

static ssize_t look_elsewhere(struct volume *volume, const struct glimpse_question *question,
                              struct glimpse_answer *answer)
{
    ssize_t result = glimpse_ask(volume->glimpses, question, answer);
    if (result == GLIMPSE_DECLINED || result == -EINTR)
        return result;
    return live_inode_is_meant(volume, question->inode, answer->generation) ? result : -ESTALE;
}

static ssize_t look(struct volume *volume, const struct glimpse_question *question,
                    struct glimpse_answer *answer)
{
    ssize_t result;
    do {
        result = look_elsewhere(volume, question, answer);
        if (result == GLIMPSE_DECLINED)
            result = look_under_lock(volume, question, answer);
    } while (result == -ERESTART);
    return result;
}

ssize_t look_at(struct volume *volume, const struct glimpse_question *question, void *bytes,
                size_t room)
{
    return look(volume, question, &(struct glimpse_answer){.bytes = bytes, .room = room});
}

static int get_status(glimpse_server *method, struct volume *volume, uint64_t inode,
                      struct look_status *status)
{
    struct look_status_wire wire = {0};
    struct glimpse_answer answer = {.bytes = &wire, .room = sizeof(wire)};
    ssize_t result =
        method(volume, &(struct glimpse_question){.kind = LOOK_STATUS, .inode = inode}, &answer);
    if (result < 0)
        return (int)result;
    look_status_decode(&wire, inode, answer.generation, status);
    return 0;
}

int look_at_status(struct volume *volume, uint64_t inode, struct look_status *status)
{
    return get_status(look, volume, inode, status);
}

int look_at_status_elsewhere(struct volume *volume, uint64_t inode, struct look_status *status)
{
    return get_status(look_elsewhere, volume, inode, status);
}

int look_at_usage(struct volume *volume, uint64_t inode, bool (*must_give_up)(void *context),
                  void *context, struct file_usage *usage)
{
    struct look_usage_wire wire = {0};
    if (glimpses_is_any_stalled(volume->glimpses)) // it may be the writer, which would take groups
        return -EAGAIN;
    ssize_t result = look_elsewhere(
        volume,
        &(struct glimpse_question){.kind = LOOK_USAGE, .inode = inode, .outlasts_stall = true},
        &(struct glimpse_answer){.bytes = &wire, .room = sizeof(wire)});
    if (result == GLIMPSE_DECLINED)
        return operation_get_usage(volume, inode, must_give_up, context, usage);
    *usage = (struct file_usage){le64_get(wire.exclusive_blocks), le64_get(wire.shared_blocks)};
    return result < 0 ? (int)result : 0;
}

// --- those of other nodes ------------------------------------------------------------------------

// Answers without the local lock, whose holder may be waiting for the LUN. -EINPROGRESS if a block
// is not in the cache, or a transaction is in the middle of changing it. A regular file's status is
// made of single fields, which are true at any time.
static ssize_t look_in_cache(struct volume *volume, const struct glimpse_question *question,
                             struct glimpse_answer *answer, bool *is_cached)
{
    struct inode inode;
    const struct cache_identity identity = inode_cache_identity(question->inode);
    struct cache_block *block = cache_find(volume->cache, &identity);
    *is_cached = block != NULL;
    if (block == NULL)
        return -EINPROGRESS;
    bool is_alive = le32_get(((const struct inode_disk *)block->bytes)->link_count) > 0;
    ssize_t result = is_alive ? inode_load(&inode, volume, question->inode) : -ESTALE;
    cache_put(block);
    if (result != 0)
        return result;
    bool is_readable = inode.block->journal.handle == NULL ||
                       (question->kind == LOOK_STATUS && inode_is_regular(&inode));
    cache_only_find(volume->cache, true);
    result = is_readable ? look_inode_answer(&inode, question, answer) : -EINPROGRESS;
    cache_only_find(volume->cache, false);
    inode_unload(&inode);
    return result;
}

static bool must_give_up(void *context)
{
    return !glimpses_are_served(context);
}

static ssize_t serve_usage(struct volume *volume, uint64_t inode, struct glimpse_answer *answer)
{
    struct file_usage usage;
    struct look_status status;
    if (answer->room < sizeof(struct look_usage_wire) ||
        !glimpses_is_written_here(volume->glimpses, inode) ||
        get_status(look_under_lock, volume, inode, &status) != 0 ||
        operation_get_usage(volume, inode, must_give_up, volume->glimpses, &usage) != 0)
        return GLIMPSE_DECLINED;
    const struct look_usage_wire wire = {le64_make(usage.exclusive_blocks),
                                         le64_make(usage.shared_blocks)};
    memcpy(answer->bytes, &wire, sizeof(wire));
    answer->generation = status.attributes.generation;
    return sizeof(wire);
}

static uint64_t cached_ticket(struct volume *volume, uint64_t inode)
{
    const struct cache_identity identity = inode_cache_identity(inode);
    struct cache_block *block = cache_find(volume->cache, &identity);
    if (block == NULL)
        return 0;
    uint64_t ticket = journal_block_ticket(&block->journal);
    cache_put(block);
    return ticket;
}

// What another node has seen must outlive a crash of this one. A disk's allocations and times need
// not, or a host without the LUN could never answer for it.
static int commit_what_is_shown(struct volume *volume, uint64_t inode)
{
    struct journal_status status;
    struct open_inode *open = open_inode_find(volume, inode);
    if (volume->journal == NULL || SABOTAGE(glimpse_shows_uncommitted))
        return 0;
    uint64_t ticket = open != NULL ? open->shown_ticket : cached_ticket(volume, inode);
    bool has_grown = open != NULL && open->has_size;
    journal_status_get(volume->journal, &status);
    if (!has_grown && ticket <= status.ticket_durable)
        return 0;
    int result = volume_check_gate(volume);
    if (result == 0 && has_grown) {
        open_inode_get(open);
        result = open_inode_flush_unlocked(open);
        ticket = open->shown_ticket;
        open_inode_put(open);
    }
    return result != 0 ? result : journal_commit_ticket(volume->journal, ticket);
}

// Any other error is for the asker to find, and to report, under the lock.
static bool is_plain_result(ssize_t result)
{
    return result >= 0 || result == -ENODATA || result == -ERANGE || result == -EOPNOTSUPP ||
           result == -ENOENT || result == -ENOTDIR || result == -EINVAL || result == -EFBIG;
}

// An inode that is neither in the cache nor being written has no change that keeps its lock here.
ssize_t look_serve(struct volume *volume, const struct glimpse_question *question,
                   struct glimpse_answer *answer)
{
    bool is_cached;
    if (question->kind == QUOTA_GLIMPSE_LEDGER)
        return quota_serve_ledger(volume->quota, question, answer);
    if (question->kind == QUOTA_GLIMPSE_SHORTAGE)
        return inode_table_serve_shortage(volume, question->argument);
    if (question->kind >= QUOTA_GLIMPSE_BEGIN && question->kind <= QUOTA_GLIMPSE_END)
        return quota_watch_serve(volume->quota, question, answer);
    if (question->kind >= RESTART_GLIMPSE_BEGIN && question->kind <= RESTART_GLIMPSE_END)
        return restart_hold_serve(volume->restart_hold, question);
    if (!lock_table_has(volume->locks, lock_name_inode(question->inode)) &&
        !SABOTAGE(glimpse_without_lock))
        return GLIMPSE_DECLINED;
    if (question->kind == LOOK_USAGE)
        return serve_usage(volume, question->inode, answer);
    ssize_t result = look_in_cache(volume, question, answer, &is_cached);
    bool may_wait = is_cached || glimpses_is_written_here(volume->glimpses, question->inode);
    while (may_wait && (result == -EINPROGRESS || result == -ERESTART))
        result = look_under_lock(volume, question, answer);
    bool is_valid = is_plain_result(result) && commit_what_is_shown(volume, question->inode) == 0;
    return is_valid ? result : GLIMPSE_DECLINED;
}
