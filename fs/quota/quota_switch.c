// SPDX-License-Identifier: Apache-2.0
// Turning quotas on and off. All nodes look at the feature bits anew when they have LOCK_FREEZE
// again, so each transaction knows whether it is charged:
//
//   LOCK_SUPERBLOCK EX ─► frozen ─┬─ blocks of buckets and ledgers made, the first time ─► bit 0
//                                 ├─ count finished ─► records, empty ledgers ─► durable ─► bit 1
//                                 └─ thawed
//
// A crash before bit 1 leaves quotas off. Most of the count comes before all that (rule 146):
//
//   n1  BEGIN ─► reads all ─► TAKE ─► reads X ─► ... ─► frozen ─► TAKE ─► reads Y ─► bit 1
//   n2   records ── writes X ──┘ {X} ─── changes Y ──── writes Y ──┘ {Y}
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/lamport.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/locks/freeze.h"
#include "fs/locks/interruptible.h"
#include "fs/locks/lock_types.h"
#include "fs/quota/quota_count.h"
#include "fs/quota/quota_private.h"
#include "fs/quota/quota_watch.h"
#include "fs/volume/superblock.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"
#include "journal/journal.h"

// --- the blocks ----------------------------------------------------------------------------------

static int write_block(struct volume *volume, void *block)
{
    const struct block_header_disk *header = block;
    format_block_seal(block, lamport_tick(&volume->clock));
    return block_device_write(volume->device, volume->scheduler,
                              le64_get(header->address) * BLOCK_BYTES, block, BLOCK_BYTES);
}

static int write_slot(struct volume *volume, uint32_t slot)
{
    const struct geometry *g = &volume->geometry;
    void *block = block_buffer_new(BLOCK_BYTES);
    format_quota_bucket_init(block, g, slot);
    int result = write_block(volume, block);
    for (unsigned i = 0; i < QUOTA_LEDGER_BLOCKS && result == 0; i++) {
        format_quota_ledger_init(block, g, slot, i);
        result = write_block(volume, block);
    }
    free(block);
    return result;
}

// Nobody reads them before bit 0 says that they are there.
static int make_blocks(struct volume *volume)
{
    int result = 0;
    if ((volume->geometry.feature_ro_compat & FEATURE_RO_COMPAT_QUOTA_BLOCKS) != 0)
        return 0;
    for (uint32_t slot = 0; slot < volume->geometry.slot_count && result == 0; slot++)
        result = write_slot(volume, slot);
    if (result == 0)
        result = block_device_flush(volume->device, volume->scheduler);
    return result != 0 ? result
                       : superblock_change_ro_compat(volume, FEATURE_RO_COMPAT_QUOTA_BLOCKS, 0);
}

// --- what they say -------------------------------------------------------------------------------

static int change_ledger(struct transaction *t, void *context)
{
    struct quota_ledger *ledger = context;
    struct format_quota_entry none = {.is_used = false};
    for (int i = 0; i < LEDGER_ENTRIES_ALL; i++)
        quota_entry_write(ledger, t->handle, i, &none);
    return 0;
}

static int empty_loaded(struct volume *volume, struct quota_ledger *ledger)
{
    struct format_quota_entry none = {.is_used = false};
    struct transaction t;
    transaction_init(&t, volume, 0);
    t.charge.is_exempt = true;
    transaction_add_credits(&t, QUOTA_LEDGER_BLOCKS);
    int result = transaction_run(&t, change_ledger, ledger);
    for (int i = 0; i < LEDGER_ENTRIES_ALL && result == 0; i++)
        quota_entry_note(ledger, i, &none);
    return result;
}

static int empty_ledger(struct volume *volume, uint32_t slot)
{
    struct quota_ledger *ledger;
    int result;
    struct cluster_lock *lock = quota_lock(volume, lock_name_ledger(slot), LOCK_EXCLUSIVE, &result);
    if (result != 0)
        return result;
    result = quota_ledger_get(volume, lock, slot, &ledger);
    if (result == 0)
        result = empty_loaded(volume, ledger);
    quota_unlock(lock, LOCK_EXCLUSIVE);
    return result;
}

static int put_counted(struct quota *quota, struct quota_bucket *bucket,
                       struct format_quota *record, const struct quota_count *count)
{
    struct quota_owner owner = {record->kind, record->id};
    const struct quota_counted *counted = quota_count_find(count, owner);
    record->block_used = counted != NULL ? counted->blocks : 0;
    record->inode_used = counted != NULL ? counted->inodes : 0;
    record->block_lent = record->inode_lent = record->holders = 0;
    quota_note_soft(record, quota_now_s(quota));
    struct quota_change change = {.bucket = bucket, .record = record};
    return quota_change_run(&change);
}

// Records of before keep their limits.
static int put_known(struct quota *quota, struct quota_bucket *bucket, enum quota_kind kind,
                     const struct quota_count *count)
{
    struct format_quota record;
    uint32_t id = 0;
    int result;
    while ((result = quota_record_next(bucket, kind, id, &record)) == 0) {
        result = put_counted(quota, bucket, &record, count);
        if (result != 0 || record.id == UINT32_MAX)
            return result;
        id = record.id + 1;
    }
    return result == -ENOENT ? 0 : result;
}

static int put_new(struct quota *quota, struct quota_bucket *bucket,
                   const struct quota_count *count)
{
    const struct geometry *g = &quota->volume->geometry;
    const struct quota_counted *counted;
    int result = 0;
    for (counted = quota_count_owners(count); counted != NULL && result == 0;
         counted = counted->by_key.next) {
        struct quota_owner owner = {(enum quota_kind)(counted->key >> 32), (uint32_t)counted->key};
        struct format_quota record;
        if (geometry_quota_bucket_of(g, owner.kind, owner.id) != bucket->slot)
            continue;
        result = quota_record_get(bucket, owner, &record);
        if (result == -ENOENT)
            result = put_counted(quota, bucket, &record, count);
    }
    return result;
}

static int fill_bucket(struct quota *quota, uint32_t slot, const struct quota_count *count)
{
    struct volume *volume = quota->volume;
    struct quota_bucket bucket;
    int result;
    struct cluster_lock *lock = quota_lock(volume, lock_name_quota(slot), LOCK_EXCLUSIVE, &result);
    if (result != 0)
        return result;
    result = quota_bucket_load(&bucket, volume, slot);
    if (result == 0) {
        for (int kind = 0; kind < QUOTA_KIND_COUNT && result == 0; kind++)
            result = put_known(quota, &bucket, (enum quota_kind)kind, count);
        if (result == 0)
            result = put_new(quota, &bucket, count);
        quota_bucket_unload(&bucket);
    }
    quota_unlock(lock, LOCK_EXCLUSIVE);
    return result;
}

// --- on, off -------------------------------------------------------------------------------------

static int write_counts(struct quota *quota, const struct quota_count *count)
{
    struct volume *volume = quota->volume;
    int result = 0;
    for (uint32_t slot = 0; slot < volume->geometry.slot_count && result == 0; slot++) {
        result = empty_ledger(volume, slot);
        if (result == 0)
            result = fill_bucket(quota, slot, count);
    }
    return result != 0 ? result : journal_sync(volume->journal);
}

// One attempt to count.
struct counting {
    struct quota *quota;
    struct quota_count *count;
    struct quota_watch *watch; // NULL: all is counted under the freeze
    size_t block_count;        // read in this pass
    size_t frozen_block_max;
    bool is_frozen; // stays set unless the count can continue after the thaw
};

static int check_cancelled(const struct quota *quota)
{
    int failure = volume_check(quota->volume);
    return failure != 0 ? failure : quota->is_cancelled ? -ECANCELED : 0;
}

static int note_progress(void *context, uint64_t inode_count)
{
    struct counting *counting = context;
    struct quota *quota = counting->quota;
    quota->counted = inode_count;
    counting->block_count++;
    if (counting->is_frozen && freeze_hold_is_cancelled(quota->volume->freeze))
        return -ECANCELED;
    return check_cancelled(quota);
}

static int turn_on(struct counting *counting)
{
    struct volume *volume = counting->quota->volume;
    int result = 0;
    counting->is_frozen = true;
    if (counting->watch != NULL && !SABOTAGE(recount_skips_last_writes))
        result = quota_watch_collect(counting->watch, counting->count, true);
    if (result == 0)
        result = quota_count_finish(counting->count, counting->frozen_block_max);
    if (freeze_hold_is_cancelled(volume->freeze))
        return -ECANCELED;
    if (result == -EAGAIN)
        counting->is_frozen = false;
    if (result == 0)
        result = make_blocks(volume);
    if (result == 0)
        result = write_counts(counting->quota, counting->count);
    if (result == 0)
        result = superblock_change_ro_compat(volume, FEATURE_RO_COMPAT_QUOTAS, 0);
    return result;
}

static int turn_locked(struct quota *quota, struct counting *counting)
{
    struct volume *volume = quota->volume;
    bool is_on = counting != NULL;
    int result = freeze_hold(volume->freeze);
    if (result != 0)
        return result;
    quota_look_again(quota);
    result = quota_look(quota); // another node may have been faster
    if (result == 0 && quota->is_on == is_on)
        result = -EALREADY;
    if (result == 0)
        result = is_on ? turn_on(counting)
                       : superblock_change_ro_compat(volume, 0, FEATURE_RO_COMPAT_QUOTAS);
    quota->is_ledger_bad = quota->is_ledger_bad && result != 0;
    quota_look_again(quota);
    freeze_let_go(volume->freeze);
    return result;
}

// With LOCK_SUPERBLOCK. Another node may just have added slots or groups, and this node's reread in
// the background may be waiting for the same lock.
static int adopt_superblock(struct volume *volume)
{
    struct format_superblock_finding found;
    uint64_t since_ns = environment_boot_ns(volume->environment);
    int result = superblock_find_all(volume, &found);
    if (result != 0)
        return result;
    if (!superblock_is_ours(volume, &found.places[found.chosen]))
        return -ERROR_BLOCK_FORMAT_ID;
    volume_adopt_proved(volume, &found.places[found.chosen].geometry, since_ns);
    return 0;
}

// Without `counting` it turns them off.
static int turn(struct quota *quota, struct counting *counting)
{
    int result;
    struct cluster_lock *lock =
        quota_lock(quota->volume, lock_name_superblock(), LOCK_EXCLUSIVE, &result);
    if (result != 0)
        return result;
    result = adopt_superblock(quota->volume);
    if (result == 0)
        result = check_cancelled(quota);
    if (result == 0)
        result = turn_locked(quota, counting);
    quota_unlock(lock, LOCK_EXCLUSIVE);
    return result;
}

// --- before the freeze ---------------------------------------------------------------------------

enum {
    FIRST_READERS = 2,   // a guest's request queues behind no more than these
    FEW_BLOCKS = 32,     // a pass that reads no more is as short as it gets
    PASSES_MAX = 10,     // for writers that keep up with the count
    FROZEN_BLOCKS = 100, // 50 ms on a LUN that serves 2,000 requests a second
    FREEZE_TRIES = 8,
    WATCHED_COUNTS = 5, // before one under the freeze
    NAP_MS = 20,
    RETRY_PAUSE_MS = 1000, // doubles, so that a node can finish its mount or its recovery
};

static int pause_ms(const struct quota *quota, unsigned ms)
{
    for (unsigned slept = 0; slept < ms && check_cancelled(quota) == 0; slept += NAP_MS)
        environment_sleep(quota->volume->environment, NAP_MS * UINT64_C(1000000));
    return check_cancelled(quota);
}

// Each pass reads what was written during the one before. If that does not halve the work, the next
// one takes more of the LUN.
static int catch_up(struct counting *counting)
{
    unsigned reader_count = FIRST_READERS;
    size_t before = SIZE_MAX;
    int result = 0;
    for (unsigned pass = 0; pass < PASSES_MAX && result == 0 && before > FEW_BLOCKS; pass++) {
        result = quota_watch_collect(counting->watch, counting->count, false);
        counting->block_count = 0;
        if (result == 0)
            result = quota_count_read(counting->count, reader_count);
        if (counting->block_count > before / 2)
            reader_count = MIN(2 * reader_count, QUOTA_COUNT_READERS_MAX);
        before = counting->block_count;
    }
    return result;
}

// A freeze may find much to read, such as a directory tree that has just moved out of the count's
// way. It then ends, and the next one may read twice as much. Nor is the count wasted because a
// backup has frozen the volume.
static int count_watched(struct counting *counting)
{
    struct quota *quota = counting->quota;
    int result = quota_watch_begin(counting->watch, quota);
    for (unsigned tries = 1; result == 0; tries++) {
        bool is_last = tries == FREEZE_TRIES;
        counting->frozen_block_max = is_last ? SIZE_MAX : (size_t)FROZEN_BLOCKS << (tries - 1);
        result = catch_up(counting);
        if (result == 0)
            result = turn(quota, counting);
        if ((result != -EAGAIN && result != -EBUSY) || counting->is_frozen || is_last)
            break;
        do {
            result = pause_ms(quota, NAP_MS);
        } while (result == 0 && freeze_is_under_way(quota->volume->freeze));
    }
    quota_watch_end(counting->watch);
    return result;
}

static int count_once(struct quota *quota, bool is_watched)
{
    struct quota_watch watch;
    struct counting counting = {
        .quota = quota, .watch = is_watched ? &watch : NULL, .frozen_block_max = SIZE_MAX};
    counting.count = quota_count_new(quota->volume, note_progress, &counting);
    int result = is_watched ? count_watched(&counting) : turn(quota, &counting);
    quota_count_free(counting.count);
    return result;
}

static int count_and_turn_on(struct quota *quota)
{
    struct volume *volume = quota->volume;
    for (unsigned i = 0; i < WATCHED_COUNTS && volume->older_member[0] == '\0'; i++) {
        int result = count_once(quota, true);
        if (result != -ESTALE)
            return result;
        result = pause_ms(quota, i + 1 < WATCHED_COUNTS ? RETRY_PAUSE_MS << i : 0);
        if (result != 0)
            return result;
    }
    log_notice(volume->log, "%s: counting all files for quotas under a freeze, because %s",
               volume->device->name,
               volume->older_member[0] != '\0' ? "a node runs an older release"
                                               : "the changes of all nodes could not be tracked");
    return count_once(quota, false);
}

// --- the switch ----------------------------------------------------------------------------------

const char *quota_switch_error_text(int ended)
{
    return ended == -E2BIG ? "counting the files needs more memory than this mount's cache size: "
                             "mount with a larger cache= (250 MiB for each million files)"
                           : error_text(ended);
}

static void tell(struct quota *quota, int result)
{
    struct volume *volume = quota->volume;
    const char *what = quota->phase == QUOTA_TURNS_ON ? "on" : "off";
    if (result == 0 || result == -EALREADY) // another node was faster
        log_notice(volume->log, "%s: quotas are %s", volume->device->name, what);
    else
        log_line(volume->log, LOG_LEVEL_WARNING, error_is_check(result) ? -result : 0,
                 "%s: quotas were not turned %s: %s", volume->device->name, what,
                 quota_switch_error_text(result));
}

static void run(void *argument)
{
    struct quota *quota = argument;
    struct volume *volume = quota->volume;
    quota->switcher = coroutine_current(volume->scheduler);
    int result = quota->phase == QUOTA_TURNS_ON ? count_and_turn_on(quota) : turn(quota, NULL);
    quota->switcher = NULL;
    if (result == 0)
        volume->upcalls->volume_spread_update(volume);
    tell(quota, result);
    quota->ended = result;
    quota->is_switching = false;
    wait_queue_wake_all(volume->scheduler, &quota->idle);
}

int quota_switch(struct quota *quota, bool on)
{
    struct volume *volume = quota->volume;
    struct freeze_status frozen;
    if (volume->journal == NULL)
        return -EROFS;
    freeze_status_get(volume->freeze, &frozen);
    if (quota->is_switching || quota->is_stopped || frozen.state != FREEZE_NONE)
        return -EBUSY;
    int result = quota_look(quota);
    if (result != 0)
        return result;
    if (quota->is_on == on)
        return -EALREADY;
    if (quota->is_switching)
        return -EBUSY;
    quota->is_switching = true;
    quota->is_cancelled = false;
    quota->phase = on ? QUOTA_TURNS_ON : QUOTA_TURNS_OFF;
    quota->counted = 0;
    coroutine_start(volume->scheduler, "switch quotas", run, quota);
    return 0;
}

bool quota_cancel_switch(struct quota *quota)
{
    quota->is_cancelled = quota->is_switching;
    if (quota->switcher != NULL)
        interruptible_end(quota->volume, quota->switcher, -EINTR);
    return quota->is_switching;
}
