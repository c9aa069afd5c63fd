// SPDX-License-Identifier: Apache-2.0
#include "fs/quota/quota_watch.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/endian.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/check/compact/block_set.h"
#include "fs/locks/freeze.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/quota/quota_count.h"
#include "fs/quota/quota_private.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

enum { ANSWER_ADDRESSES_MAX = GLIMPSE_ANSWER_BYTES_MAX / sizeof(le64_t) };

// What this node has written for one watch. Several nodes may be counting.
struct quota_watch_record {
    LIST_ENTRY(quota_watch_record) link;
    uint64_t id, view_count;
    le64_t *addresses;
    size_t count, capacity;
    struct block_set recent; // those that were added since the last answer
};

// --- every member --------------------------------------------------------------------------------

static void drop_record(struct quota_watch_record *record)
{
    LIST_REMOVE(record, link);
    block_set_deinit(&record->recent);
    free(record->addresses);
    free(record);
}

void quota_watch_drop_records(struct quota *quota)
{
    struct quota_watch_record *record, *next;
    for (record = LIST_FIRST(&quota->watch_records); record != NULL; record = next) {
        next = LIST_NEXT(record, link);
        drop_record(record);
    }
}

// After a change of the membership the watch has failed, and its node may be gone.
static void add_address(struct quota *quota, struct quota_watch_record *record, uint64_t address)
{
    if (record->count == QUOTA_WATCH_ADDRESSES_MAX ||
        record->view_count != glimpses_view_count(quota->volume->glimpses)) {
        drop_record(record);
        return;
    }
    if (!block_set_add(&record->recent, address))
        return;
    if (record->count == record->capacity) {
        record->capacity = MAX(256, 2 * record->capacity);
        record->addresses = memory_resize(record->addresses, record->capacity, sizeof(le64_t));
    }
    record->addresses[record->count++] = le64_make(address);
}

void quota_watch_note_written(struct quota *quota, uint64_t address)
{
    struct quota_watch_record *record, *next;
    for (record = LIST_FIRST(&quota->watch_records); record != NULL; record = next) {
        next = LIST_NEXT(record, link);
        add_address(quota, record, address);
    }
}

static struct quota_watch_record *find_record(const struct quota *quota, uint64_t id)
{
    struct quota_watch_record *record;
    LIST_FOREACH (record, &quota->watch_records, link) {
        if (record->id == id)
            break;
    }
    return record;
}

// A freeze does this itself. An error ends the mount.
static void write_back(struct volume *volume)
{
    if (volume->journal == NULL || !freeze_try_enter(volume->freeze))
        return;
    journal_checkpoint(volume->journal);
    freeze_leave(volume->freeze);
}

static void begin_record(struct quota *quota, uint64_t id)
{
    struct quota_watch_record *record = memory_new(sizeof(*record));
    record->id = id;
    record->view_count = glimpses_view_count(quota->volume->glimpses);
    LIST_INSERT_HEAD(&quota->watch_records, record, link);
}

static ssize_t take_addresses(struct quota_watch_record *record, struct glimpse_answer *answer)
{
    size_t count = MIN(record->count, answer->room / sizeof(le64_t));
    if (count == 0)
        return 0;
    record->count -= count;
    memcpy(answer->bytes, &record->addresses[record->count], count * sizeof(le64_t));
    block_set_deinit(&record->recent);
    record->recent = (struct block_set){};
    return (ssize_t)(count * sizeof(le64_t));
}

// BEGIN does not wait, so that an END cannot overtake it.
ssize_t quota_watch_serve(struct quota *quota, const struct glimpse_question *question,
                          struct glimpse_answer *answer)
{
    if (question->kind == QUOTA_GLIMPSE_BEGIN) {
        begin_record(quota, question->argument);
        return 0;
    }
    if (question->kind == QUOTA_GLIMPSE_TAKE)
        write_back(quota->volume);
    struct quota_watch_record *record = find_record(quota, question->argument);
    if (record == NULL)
        return GLIMPSE_DECLINED;
    if (question->kind == QUOTA_GLIMPSE_TAKE)
        return take_addresses(record, answer);
    drop_record(record);
    return 0;
}

// --- the counting node ---------------------------------------------------------------------------

// The last member is this node. The others learn of an unmount from the membership.
static ssize_t ask(const struct quota_watch *watch, uint32_t member, uint16_t kind, bool is_patient,
                   struct glimpse_answer *answer)
{
    struct glimpses *glimpses = watch->quota->volume->glimpses;
    const struct glimpse_question question = {.kind = kind, .argument = watch->id};
    if (watch->quota->is_stopped)
        return GLIMPSE_DECLINED;
    if (member == glimpses_peer_count(glimpses))
        return quota_watch_serve(watch->quota, &question, answer);
    return glimpse_ask_peer(glimpses, member, is_patient, &question, answer);
}

static uint32_t member_count(const struct quota_watch *watch)
{
    return glimpses_peer_count(watch->quota->volume->glimpses) + 1;
}

// A member of release 0.4.0 is no peer, and would not be asked.
static bool asks_all_writers(const struct quota_watch *watch)
{
    const struct volume *volume = watch->quota->volume;
    return SABOTAGE(recount_ignores_members) ||
           (volume->older_member[0] == '\0' &&
            watch->view_count == glimpses_view_count(volume->glimpses));
}

int quota_watch_begin(struct quota_watch *watch, struct quota *quota)
{
    struct volume *volume = quota->volume;
    *watch = (struct quota_watch){.quota = quota,
                                  .id = environment_random_u64(volume->environment),
                                  .view_count = glimpses_view_count(volume->glimpses)};
    for (uint32_t member = 0; member < member_count(watch); member++) {
        if (ask(watch, member, QUOTA_GLIMPSE_BEGIN, true, &(struct glimpse_answer){}) != 0)
            return -ESTALE;
    }
    return asks_all_writers(watch) ? 0 : -ESTALE;
}

static int collect_from(struct quota_watch *watch, uint32_t member, struct quota_count *count,
                        bool is_frozen)
{
    CLEANUP_FREE le64_t *addresses = memory_new(GLIMPSE_ANSWER_BYTES_MAX);
    struct glimpse_answer answer = {.bytes = addresses, .room = GLIMPSE_ANSWER_BYTES_MAX};
    size_t taken;
    do {
        ssize_t bytes = ask(watch, member, QUOTA_GLIMPSE_TAKE, !is_frozen, &answer);
        if (bytes < 0 || (size_t)bytes % sizeof(le64_t) != 0)
            return -ESTALE;
        taken = (size_t)bytes / sizeof(le64_t);
        for (size_t i = 0; i < taken; i++) {
            quota_count_note_written(count, le64_get(addresses[i]));
            coroutine_pause_in_loop(watch->quota->volume->scheduler, i);
        }
    } while (taken == ANSWER_ADDRESSES_MAX);
    return 0;
}

int quota_watch_collect(struct quota_watch *watch, struct quota_count *count, bool is_frozen)
{
    int result = 0;
    for (uint32_t member = 0; member < member_count(watch) && result == 0; member++)
        result = collect_from(watch, member, count, is_frozen);
    return asks_all_writers(watch) ? result : -ESTALE;
}

void quota_watch_end(struct quota_watch *watch)
{
    for (uint32_t member = 0; member < member_count(watch); member++)
        ask(watch, member, QUOTA_GLIMPSE_END, false, &(struct glimpse_answer){});
}
