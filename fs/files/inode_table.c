// SPDX-License-Identifier: Apache-2.0
#include "fs/files/inode_table.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/hash_limit.h"
#include "base/log.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/files/awaited_disks.h"
#include "fs/files/claim_witness.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/inode_table_private.h"
#include "fs/files/intent_flag.h"
#include "fs/files/live_inode.h"
#include "fs/files/look_ahead.h"
#include "fs/files/open_inode.h"
#include "fs/files/past_blocks.h"
#include "fs/files/reaper.h"
#include "fs/files/write_offers.h"
#include "fs/lanes/io_buffers.h"
#include "fs/lanes/pass_pool.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/locks/lock_types.h"
#include "fs/locks/owned_locks.h"
#include "fs/quota/quota_shortage.h"
#include "fs/structures/inode.h"
#include "fs/volume/volume.h"

// What was written but not synced is lost by a crash if it is younger than this.
static const uint64_t flush_interval_ns = 5000000000;
// While a shortage lasts, the nodes are reminded of it this often.
static const uint64_t return_ns = 5000000000;

struct inode_table {
    struct volume *volume;
    struct open_inode *by_number;
    struct reaper *reaper;
    struct past_blocks *past_blocks;
    struct wait_queue drained; // passes, and writes of the core
    void (*wake)(void *context);
    void *wake_context;
    void (*lost)(void *context, uint64_t inode);
    void *lost_context;
    struct environment_timer flush_timer;
    bool flush_is_armed;
    bool flush_is_running;
    bool returns_unused; // at the next flush in the background
    bool is_stopping;
    bool is_returning_ahead;
    struct wait_queue ahead_returned;
    struct wait_queue flush_ended;
    struct look_ahead_listing listings[LOOK_AHEAD_LISTINGS];
    struct awaited_disks awaited_disks;
    struct owned_locks owned_locks;
    struct claim_witness claim_witness;
    struct pass_pool pass_pool;
    struct io_buffers *buffers;
};

// --- life --------------------------------------------------------------------------------------

static void on_flush_timer(struct environment_timer *timer);

// A VM on the mount has no claim. It shows as the file's only writer, with O_DIRECT. A member of an
// older release does not say what it writes, and two owners would pass the lock back and forth.
static bool is_owned(struct volume *volume, uint64_t number)
{
    const struct open_inode *open = open_inode_find(volume, number);
    if (open == NULL)
        return false;
    return open->keeps_claim || (open->direct_writers > 0 && volume->older_member[0] == '\0' &&
                                 !glimpses_is_written_elsewhere(volume->glimpses, number));
}

struct inode_table *inode_table_new(struct volume *volume)
{
    struct inode_table *table = calloc(1, sizeof(*table));
    CHECK(table != NULL);
    table->volume = volume;
    table->buffers = io_buffers_new();
    CHECK(table->buffers != NULL);
    table->reaper = reaper_new(volume);
    table->past_blocks = past_blocks_new(volume);
    owned_locks_init(&table->owned_locks, volume, is_owned);
    table->flush_timer.fire = on_flush_timer;
    wait_queue_init(&table->drained);
    wait_queue_init(&table->flush_ended);
    wait_queue_init(&table->ahead_returned);
    size_t share = cache_share_with(volume->cache, &table->pass_pool.bytes);
    uint32_t shown_bytes = volume->options.shown_bytes;
    pass_pool_init(&table->pass_pool, shown_bytes != 0 ? shown_bytes : share);
    return table;
}

void inode_table_stop(struct inode_table *table)
{
    table->is_stopping = true;
    owned_locks_stop(&table->owned_locks);
    if (table->flush_is_armed)
        environment_timer_disarm(table->volume->environment, &table->flush_timer);
    table->flush_is_armed = false;
    while (table->flush_is_running)
        wait_queue_wait(table->volume->scheduler, &table->flush_ended);
    past_blocks_stop(table->past_blocks);
    reaper_stop(table->reaper);
}

void inode_table_free(struct inode_table *table)
{
    CHECK(table->by_number == NULL && !table->flush_is_running);
    if (table->flush_is_armed)
        environment_timer_disarm(table->volume->environment, &table->flush_timer);
    past_blocks_free(table->past_blocks);
    reaper_free(table->reaper);
    cache_share_with(table->volume->cache, NULL);
    pass_pool_deinit(&table->pass_pool);
    io_buffers_free(table->buffers);
    free(table);
}

// --- the table ---------------------------------------------------------------------------------

struct open_inode *open_inode_find(struct volume *volume, uint64_t number)
{
    struct open_inode *open;
    HASH_FIND(by_number, volume->inodes->by_number, &number, sizeof(number), open);
    return open;
}

void inode_table_enter(struct inode_table *table, struct open_inode *open)
{
    HASH_ADD(by_number, table->by_number, number, sizeof(open->number), open);
}

void inode_table_leave(struct inode_table *table, struct open_inode *open)
{
    HASH_DELETE(by_number, table->by_number, open);
}

struct io_buffers *inode_table_buffers(struct inode_table *table)
{
    return table->buffers;
}

struct pass_pool *inode_table_pass_pool(struct inode_table *table)
{
    return &table->pass_pool;
}

void inode_table_sweep_soon(struct inode_table *table)
{
    if (table->pass_pool.garbage != NULL)
        inode_table_note_dirty(table);
}

struct claim_witness *inode_table_claim_witness(struct volume *volume)
{
    return &volume->inodes->claim_witness;
}

struct awaited_disks *inode_table_awaited_disks(struct volume *volume)
{
    return &volume->inodes->awaited_disks;
}

struct look_ahead_listing *inode_table_listing(struct volume *volume, uint64_t directory)
{
    return &volume->inodes->listings[directory % LOOK_AHEAD_LISTINGS];
}

struct reaper *inode_table_reaper(struct volume *volume)
{
    return volume->inodes->reaper;
}

struct past_blocks *inode_table_past_blocks(struct volume *volume)
{
    return volume->inodes->past_blocks;
}

static void add_to_trace(struct change_trace *trace, const struct inode *inode, uint64_t ticket)
{
    unsigned i = 0;
    while (i < MIN(trace->count, CHANGE_INODES_MAX) && trace->inodes[i].number != inode->number)
        i++;
    if (trace->count == 0) {
        struct attributes now;
        inode_get_attributes(inode, &now);
        trace->before = (typeof(trace->before)){now.stat.st_mode, now.stat.st_uid, now.stat.st_gid,
                                                now.stat.st_mtim};
    }
    if (i < CHANGE_INODES_MAX)
        trace->inodes[i] = live_inode_identify(inode);
    trace->count = MAX(trace->count, i + 1);
    trace->ticket = ticket;
    trace->largest_size = MAX(trace->largest_size, inode_size(inode));
}

void inode_table_note_change(const struct inode *inode, uint64_t ticket, bool is_unseen)
{
    struct volume *volume = inode->volume;
    struct open_inode *open = open_inode_find(volume, inode->number);
    const struct live_inodes_meant *meant = coroutine_local(volume->scheduler);
    if (meant != NULL && meant->trace != NULL)
        add_to_trace(meant->trace, inode, ticket);
    struct request_progress *progress = request_progress(volume->scheduler);
    if (progress != NULL)
        progress->has_changed = 1;
    if (open != NULL && open->ticket <= ticket)
        open->ticket = open->owed_ticket = ticket;
    if (open != NULL && !is_unseen)
        open->shown_ticket = MAX(open->shown_ticket, ticket);
    if (open != NULL)
        pass_forget_holes(&open->pass);
}

void inode_table_note_seal(struct volume *volume, uint64_t number, uint64_t old_stamp,
                           uint64_t new_stamp)
{
    const struct open_inode *open = volume->inodes != NULL ? open_inode_find(volume, number) : NULL;
    intent_log_note_seal(volume->intent_log, (struct sealed_inode){number, old_stamp, new_stamp});
    if (open != NULL)
        intent_log_set_pending(volume->intent_log, open->pending_record, CHANGE_PENDING, new_stamp);
}

// --- draining ----------------------------------------------------------------------------------

void inode_table_set_waker(struct inode_table *table, void (*wake)(void *context), void *context)
{
    table->wake = wake;
    table->wake_context = context;
}

void inode_table_drained(struct inode_table *table)
{
    wait_queue_wake_all(table->volume->scheduler, &table->drained);
}

void inode_table_wake(struct inode_table *table)
{
    if (table->wake != NULL)
        table->wake(table->wake_context);
    else
        inode_table_drained(table);
}

bool inode_table_is_drained(const struct inode_table *table)
{
    for (const struct open_inode *open = table->by_number; open != NULL;
         open = open->by_number.next) {
        if (!pass_is_idle(&open->pass))
            return false;
    }
    return true;
}

bool inode_table_has_lane_io(const struct inode_table *table)
{
    for (const struct open_inode *open = table->by_number; open != NULL;
         open = open->by_number.next) {
        if (pass_has_lanes(&open->pass))
            return true;
    }
    return false;
}

void inode_table_recall_routes(struct inode_table *table)
{
    for (struct open_inode *open = table->by_number; open != NULL; open = open->by_number.next)
        pass_recall(&open->pass);
}

void inode_table_wait_drained(struct inode_table *table)
{
    wait_queue_wait(table->volume->scheduler, &table->drained);
}

// --- before the lock goes ----------------------------------------------------------------------

void inode_table_watch_losses(struct inode_table *table,
                              void (*lost)(void *context, uint64_t inode), void *context)
{
    table->lost = lost;
    table->lost_context = context;
}

void inode_table_note_loss(struct inode_table *table, uint64_t inode)
{
    if (table->lost != NULL)
        table->lost(table->lost_context, inode);
}

// Nobody can be told any more but the next fsync: the lock must go.
static void flush_or_discard(struct open_inode *open)
{
    struct inode inode;
    struct volume *volume = open->volume;
    int result = inode_load(&inode, volume, open->number);
    if (result == 0) {
        result = open_inode_flush(open, &inode);
        if (result == 0)
            intent_flag_end(open, &inode);
        inode_unload(&inode);
    }
    if (result != 0 && volume_may_continue(volume))
        open_inode_discard(open, result);
}

static void publish_what_is_kept(struct open_inode *open, enum lock_right keep)
{
    struct inode inode;
    if (inode_load(&inode, open->volume, open->number) != 0)
        return;
    open_inode_publish_under(open, &inode, keep);
    inode_unload(&inode);
}

void inode_table_quiesce(struct volume *volume, struct cluster_lock *lock, enum lock_right keep)
{
    struct open_inode *open = open_inode_find(volume, cluster_lock_name(lock).id);
    if (open == NULL)
        return;
    if (open->keeps_claim || open->writing_handles > 0)
        log_debug(volume->log, "inode %llu is open for writing, and its lock is being taken away",
                  (unsigned long long)open->number);
    bool was_published = pass_is_published(&open->pass);
    open_inode_get(open);
    open_inode_drain(open);
    if (cluster_lock_is_cached(lock, LOCK_EXCLUSIVE))
        flush_or_discard(open);
    if (cluster_lock_is_cached(lock, LOCK_EXCLUSIVE))
        open_inode_leave_ahead(open);
    if (keep == RIGHT_NONE) // another node's fallocate(2) may promise them, and leaves no trace
        open->ahead_first = open->ahead_end = 0;
    open->has_left_aside |= open->has_aside;
    open->has_aside = false; // whoever writes next finds them
    open->unread_past_end = 0;
    open->has_written = false;
    if (open->write_count > 0)
        open->wrote_once = open->write_count == 1;
    open->write_count = 0;
    uint64_t unstored_ns = atomic_load(&open->pass.modified_ns);
    open->has_late_time = unstored_ns != 0;
    if (open->has_late_time)
        glimpses_announce(volume->glimpses, open->number, unstored_ns);
    // A steady reader shares the lock with a writer on the mount, in multi-writer mode.
    bool is_patient = !open->keeps_claim && open_inode_has_rivals(open);
    if (is_owned(volume, open->number))
        owned_locks_note_loss(&volume->inodes->owned_locks, open->number, is_patient);
    open_inode_note_rivals(open);
    if (keep != RIGHT_NONE && was_published)
        publish_what_is_kept(open, keep);
    open_inode_put(open);
}

void inode_table_stop_filling(struct volume *volume, struct cluster_lock *lock)
{
    uint64_t number = cluster_lock_name(lock).id;
    struct open_inode *open = open_inode_find(volume, number);
    if (open != NULL)
        pass_withdraw(&open->pass, PASS_FILL);
    if (volume->freeze != NULL)
        freeze_let_fills_go(volume->freeze, number);
}

void inode_table_forget(struct volume *volume, struct cluster_lock *lock)
{
    struct open_inode *open = open_inode_find(volume, cluster_lock_name(lock).id);
    CHECK(open == NULL || !pass_is_published(&open->pass) || volume_check(volume) != 0);
    if (open != NULL)
        atomic_store(&open->pass.read_tag, 0);
}

// --- flushing ----------------------------------------------------------------------------------

// One step of a walk over the table. The walk's reference keeps `open` in the table during a pause.
static struct open_inode *leave_for_next(struct open_inode *open, size_t seen)
{
    coroutine_pause_in_loop(open->volume->scheduler, seen);
    struct open_inode *next = open->by_number.next;
    open_inode_put(open);
    return next;
}

// Storing the time would take the lock from the file's other writers, and one of them may be unable
// to release it. They are told the time instead, and it is stored at the close (rule 141).
static bool postpones_time(struct open_inode *open)
{
    struct volume *volume = open->volume;
    if (open_inode_has_unmapped(open) || SABOTAGE(glimpse_stores_time) ||
        !glimpses_is_written_elsewhere(volume->glimpses, open->number) ||
        !glimpses_is_written_here(volume->glimpses, open->number))
        return false;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_inode(open->number));
    bool is_together =
        cluster_lock_may_write_data(lock) && !cluster_lock_is_cached(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    if (!is_together)
        return false;
    glimpses_announce(volume->glimpses, open->number, atomic_load(&open->pass.modified_ns));
    open_inode_note_rivals(open);
    inode_table_note_dirty(open->table);
    return true;
}

// In the order of the table: what is added meanwhile is the next round's.
static int flush_open_inodes(struct inode_table *table, bool is_background)
{
    struct open_inode *open, *next;
    size_t seen = 0;
    int first_error = 0;
    if (table->volume->journal == NULL)
        return 0;
    for (open = table->by_number; open != NULL; open = next) {
        int result = 0;
        open_inode_get(open);
        // First writes of I/O threads do not arm the timer, so it runs as long as there are offers.
        if (!open_inode_is_dirty(open))
            write_offers_end(open);
        if (open_inode_is_dirty(open) && !(is_background && postpones_time(open)))
            result = open_inode_flush_unlocked(open);
        if (write_offers_exist(open))
            inode_table_note_dirty(table);
        if (first_error == 0)
            first_error = result;
        next = leave_for_next(open, seen++);
    }
    return first_error;
}

int inode_table_flush_all(struct inode_table *table)
{
    return flush_open_inodes(table, false);
}

static void end_copies(struct open_inode *open)
{
    struct inode inode;
    if (inode_load(&inode, open->volume, open->number) != 0)
        return;
    copy_on_write_end(open, &inode);
    inode_unload(&inode);
}

static void settle_locked(struct open_inode *open)
{
    if (!SABOTAGE(freeze_lanes_go_on))
        open_inode_drain(open);
    flush_or_discard(open);
    open_inode_trim_ahead(open);
    if (open->has_aside)
        end_copies(open);
}

// Without the exclusive right there is nothing that was not flushed, but times of writes together
// with other nodes: these stay behind. A right on its way down is waited for: what its demotion
// flushes is then in the journal.
static void settle_one(struct open_inode *open)
{
    struct lock_table *locks = open->volume->locks;
    struct cluster_lock *lock = cluster_lock_get(locks, lock_name_inode(open->number));
    if (cluster_lock_may_write_data(lock) && !SABOTAGE(freeze_lanes_go_on))
        open_inode_drain(open);
    if (cluster_lock_is_cached(lock, LOCK_EXCLUSIVE) &&
        cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0) == 0) {
        settle_locked(open);
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
}

bool inode_table_call_mapped_in(struct inode_table *table)
{
    struct open_inode *open, *next;
    size_t seen = 0;
    bool was_any = false;
    for (open = table->by_number; open != NULL; open = next) {
        struct volume *volume = open->volume;
        open_inode_get(open);
        if (page_loans_may_be_changed(&open->pages, volume->locks, open->number)) {
            was_any = true;
            page_loans_drop(&open->pages, volume->locks, open->number);
        }
        next = leave_for_next(open, seen++);
    }
    return was_any && volume_check(table->volume) == 0;
}

void inode_table_settle(struct inode_table *table)
{
    struct open_inode *open, *next;
    size_t seen = 0;
    for (open = table->by_number; open != NULL; open = next) {
        open_inode_get(open);
        settle_one(open);
        next = leave_for_next(open, seen++);
    }
}

void inode_table_drain(struct inode_table *table)
{
    struct open_inode *open, *next;
    size_t seen = 0;
    for (open = table->by_number; open != NULL; open = next) {
        open_inode_get(open);
        open_inode_drain(open);
        next = leave_for_next(open, seen++);
    }
}

void inode_table_drain_routes(struct inode_table *table)
{
    struct open_inode *open, *next;
    atomic_thread_fence(memory_order_seq_cst); // what keeps new routes away comes first
    for (open = table->by_number; open != NULL; open = next) {
        open_inode_get(open);
        if (pass_is_held(&open->pass))
            open_inode_drain(open);
        next = open->by_number.next;
        open_inode_put(open);
    }
}

static void return_past_blocks(struct inode_table *table)
{
    struct open_inode *open, *next;
    size_t seen = 0;
    for (open = table->by_number; open != NULL; open = next) {
        open_inode_get(open);
        if ((open->has_aside || open->has_past) && !table->is_stopping)
            past_blocks_start(table->volume, open->number);
        next = leave_for_next(open, seen++);
    }
}

static bool return_unused(struct inode_table *table, bool may_wait)
{
    struct open_inode *open, *next;
    size_t seen = 0;
    bool has_returned = false;
    for (open = table->by_number; open != NULL; open = next) {
        open_inode_get(open);
        has_returned |= !table->is_stopping && copy_on_write_return_unused(open, may_wait);
        table->returns_unused |= !may_wait && (open->has_aside || open->has_left_aside);
        next = leave_for_next(open, seen++);
    }
    return has_returned;
}

// The caller may be writing back a page for which a lock's demotion waits, so it waits for no lock.
bool inode_table_return_unused(struct inode_table *table)
{
    if (table->volume->journal == NULL || !freeze_lets_write(table->volume->freeze))
        return false;
    bool has_returned = return_unused(table, false);
    if (table->returns_unused)
        inode_table_note_dirty(table);
    return has_returned;
}

static bool may_return_ahead(const struct inode_table *table)
{
    struct volume *volume = table->volume;
    return !table->is_stopping && volume->journal != NULL && volume_check(volume) == 0 &&
           freeze_lets_write(volume->freeze);
}

// One at a time, or the second would not wait for the file that the first is at.
static void return_ahead_here(struct inode_table *table, struct quota_owner owner)
{
    struct open_inode *open, *next;
    size_t seen = 0;
    while (table->is_returning_ahead)
        wait_queue_wait(table->volume->scheduler, &table->ahead_returned);
    table->is_returning_ahead = true;
    for (open = table->by_number; open != NULL; open = next) {
        open_inode_get(open);
        if (quota_writer_is_of(&open->quota_writer, owner) && may_return_ahead(table))
            open_inode_return_ahead(open);
        next = leave_for_next(open, seen++);
    }
    table->is_returning_ahead = false;
    wait_queue_wake_all(table->volume->scheduler, &table->ahead_returned);
}

ssize_t inode_table_serve_shortage(struct volume *volume, uint64_t code)
{
    struct quota_owner owner;
    if (volume->quota == NULL || !quota_shortage_decode(code, &owner))
        return GLIMPSE_DECLINED;
    quota_shortage_note(volume->quota, owner);
    return_ahead_here(volume->inodes, owner);
    return 0;
}

// A node that does not answer keeps its blocks, as one of release 0.4.0 does.
static void return_ahead_everywhere(struct volume *volume, struct quota_owner owner)
{
    const struct glimpse_question question = {.kind = QUOTA_GLIMPSE_SHORTAGE,
                                              .argument = quota_shortage_encode(owner)};
    return_ahead_here(volume->inodes, owner);
    for (uint32_t peer = 0; peer < glimpses_peer_count(volume->glimpses); peer++) {
        if (glimpse_ask_peer(volume->glimpses, peer, true, &question, &(struct glimpse_answer){}) ==
            -EINTR)
            return;
    }
    quota_shortage_note(volume->quota, owner)->returned_ns =
        environment_boot_ns(volume->environment);
}

bool inode_table_return_ahead(struct inode_table *table, uint64_t attempt_ns)
{
    struct volume *volume = table->volume;
    bool may_succeed = false;
    if (allocator_is_exhausted(volume))
        quota_shortage_note_refusal(volume->quota, QUOTA_OWNER_ALL);
    for (unsigned i = 0; i < QUOTA_SHORTAGES_MAX && may_return_ahead(table); i++) {
        struct quota_shortage shortage = quota_shortage_get(volume->quota, i);
        if (shortage.refused_ns == 0 || shortage.refused_ns < attempt_ns)
            continue;
        bool is_due = shortage.returned_ns == 0 || shortage.returned_ns + return_ns < attempt_ns;
        if (is_due)
            return_ahead_everywhere(volume, shortage.owner);
        may_succeed |= is_due || shortage.returned_ns > attempt_ns;
    }
    return may_succeed;
}

static void flush_in_background(void *argument)
{
    struct inode_table *table = argument;
    flush_open_inodes(table, true);
    while (pass_pool_sweep(&table->pass_pool, 0))
        coroutine_pause(table->volume->scheduler);
    return_past_blocks(table);
    if (table->returns_unused) {
        table->returns_unused = false;
        return_unused(table, true);
    }
    table->flush_is_running = false;
    wait_queue_wake_all(table->volume->scheduler, &table->flush_ended);
}

static void on_flush_timer(struct environment_timer *timer)
{
    struct inode_table *table =
        (struct inode_table *)((char *)timer - offsetof(struct inode_table, flush_timer));
    table->flush_is_armed = false;
    if (table->is_stopping || volume_check(table->volume) != 0)
        return;
    if (table->flush_is_running) {
        inode_table_note_dirty(table);
        return;
    }
    table->flush_is_running = true;
    coroutine_start(table->volume->scheduler, "flush of open inodes", flush_in_background, table);
}

void inode_table_note_dirty(struct inode_table *table)
{
    struct environment *environment = table->volume->environment;
    if (table->flush_is_armed || table->is_stopping)
        return;
    table->flush_is_armed = true;
    environment_timer_arm(environment, &table->flush_timer,
                          environment_boot_ns(environment) + flush_interval_ns);
}
