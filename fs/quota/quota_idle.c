// SPDX-License-Identifier: Apache-2.0
// The background work on this node's ledger. Entries that were idle for a while are settled, and
// all of them when the node unmounts. A frozen volume is left alone: a node that is short finds
// them.
//
// Taking a share may wait for a stalled node (rule 137). So an unlimited share stays, and an owner
// with a file open for writing gets a share ahead, which is renewed when it is half spent or idle.
#include "fs/quota/quota_private.h"

#include <stddef.h>

#include "base/sabotage.h"
#include "fs/locks/freeze.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/volume/volume.h"

static const uint64_t idle_ns = UINT64_C(10000000000);
// Most files are closed by then, and a node that was short has used what it took.
static const uint64_t renew_delay_ns = 1000000000;

static void fire(struct environment_timer *timer);

static uint64_t now_ns(const struct quota *quota)
{
    return environment_boot_ns(quota->volume->environment);
}

// --- when ----------------------------------------------------------------------------------------

static void arm(struct quota *quota)
{
    if (quota->due_ns == 0 || quota->is_settling || quota->is_stopped)
        return;
    if (quota->is_armed)
        environment_timer_disarm(quota->volume->environment, &quota->timer);
    quota->is_armed = true;
    quota->timer.fire = fire;
    environment_timer_arm(quota->volume->environment, &quota->timer, quota->due_ns);
}

static void run_within(struct quota *quota, uint64_t delay_ns)
{
    uint64_t due_ns = now_ns(quota) + delay_ns;
    if ((quota->due_ns != 0 && quota->due_ns <= due_ns) || volume_check(quota->volume) != 0)
        return;
    quota->due_ns = due_ns;
    arm(quota);
}

void quota_idle_later(struct quota *quota)
{
    run_within(quota, idle_ns);
}

void quota_renew_soon(struct quota *quota)
{
    if (quota->writing_owners != NULL && (quota->is_on || !quota->is_known))
        run_within(quota, renew_delay_ns);
}

static bool is_unlimited(const struct format_quota_entry *entry)
{
    return entry->block_share == QUOTA_SHARE_ENDLESS &&
           (entry->inode_share == QUOTA_SHARE_ENDLESS || entry->inode_share == 0) &&
           !SABOTAGE(late_share_returned);
}

static bool is_half_spent(const struct format_quota_entry *entry)
{
    return entry->block_share != QUOTA_SHARE_ENDLESS &&
           (entry->block_share == 0 || entry->block_spent >= (int64_t)entry->block_share / 2);
}

static struct quota_writing_owner *find_writing(const struct quota *quota, struct quota_owner owner)
{
    if (quota->is_stopped || quota->is_ledger_bad || SABOTAGE(late_share_returned))
        return NULL;
    return quota_writing_owner_find(quota, owner);
}

static bool may_renew(const struct quota *quota, struct quota_owner owner)
{
    const struct quota_writing_owner *writing = find_writing(quota, owner);
    return writing != NULL && writing->retry_ns <= now_ns(quota);
}

void quota_note_spent(struct quota *quota, const struct format_quota_entry *entry)
{
    if (is_half_spent(entry) && may_renew(quota, (struct quota_owner){entry->kind, entry->id}))
        run_within(quota, 1);
    else if (!is_unlimited(entry))
        quota_idle_later(quota);
}

// --- what ----------------------------------------------------------------------------------------

// This node's entries that it has not used since `until_ns`, while the ledger is here.
static unsigned list_idle(struct quota *quota, uint64_t until_ns, struct quota_owner *owners)
{
    const struct quota_ledger *ledger = cluster_lock_object(quota->ledger_lock);
    unsigned count = 0;
    for (int i = 0; ledger != NULL && i < LEDGER_ENTRIES_ALL; i++) {
        struct format_quota_entry entry;
        if (ledger->keys[i] == 0)
            continue;
        struct quota_owner owner = quota_ledger_owner(ledger, i);
        quota_entry_read(ledger, i, &entry);
        if ((!quota->is_stopped && is_unlimited(&entry)) ||
            (ledger->is_renewed[i] && find_writing(quota, owner) != NULL))
            continue;
        if (ledger->used_ns[i] <= until_ns)
            owners[count++] = owner;
        else
            quota_idle_later(quota);
    }
    return count;
}

static bool needs_share(const struct quota *quota, struct quota_owner owner)
{
    const struct quota_ledger *ledger = cluster_lock_object(quota->ledger_lock);
    struct format_quota_entry entry;
    int index = ledger != NULL ? quota_ledger_find(ledger, owner) : -1;
    if (index < 0)
        return true;
    quota_entry_read(ledger, index, &entry);
    return is_half_spent(&entry);
}

// More owners than the ledger has entries would be declined anyway.
static unsigned list_needy(const struct quota *quota, struct quota_owner *owners)
{
    const struct quota_writing_owner *writing = quota->writing_owners;
    unsigned count = 0;
    for (int i = 0; writing != NULL && i < LEDGER_ENTRIES_ALL; i++) {
        if (may_renew(quota, writing->owner) && needs_share(quota, writing->owner))
            owners[count++] = writing->owner;
        writing = writing->by_key.next;
    }
    return count;
}

// False if the owner has no writer, or gets no share ahead.
static bool renew(struct quota *quota, struct quota_owner owner)
{
    if (find_writing(quota, owner) == NULL)
        return false;
    int result = quota_renew(quota, owner);
    struct quota_writing_owner *writing = find_writing(quota, owner);
    if (result != 0 && writing != NULL)
        writing->retry_ns = now_ns(quota) + idle_ns;
    return result == 0;
}

// A request for a stalled node's bucket would start the countdown to its fence (rule 142).
static bool may_continue(struct quota *quota)
{
    if (quota->is_stopped || !glimpses_is_any_stalled(quota->volume->glimpses))
        return volume_check(quota->volume) == 0;
    run_within(quota, renew_delay_ns);
    return false;
}

// An error is met again, and reported, by the operation that needs the record.
static void update_entries(struct quota *quota, uint64_t until_ns)
{
    struct quota_owner owners[LEDGER_ENTRIES_ALL];
    unsigned count = list_needy(quota, owners);
    for (unsigned i = 0; i < count && may_continue(quota); i++)
        renew(quota, owners[i]);
    count = list_idle(quota, until_ns, owners);
    for (unsigned i = 0; i < count && may_continue(quota); i++) {
        if (!renew(quota, owners[i]))
            quota_settle_owner(quota, quota->volume->slot, owners[i]);
    }
}

static void settle_idle(struct quota *quota, uint64_t until_ns)
{
    if (!freeze_try_enter(quota->volume->freeze)) {
        quota_idle_later(quota);
        return;
    }
    if (quota->writing_owners != NULL && quota_look(quota) != 0)
        quota_idle_later(quota);
    if (quota->is_known && quota->is_on)
        update_entries(quota, until_ns);
    freeze_leave(quota->volume->freeze);
}

static void settle(void *argument)
{
    struct quota *quota = argument;
    uint64_t now = now_ns(quota);
    settle_idle(quota, now > idle_ns ? now - idle_ns : 0);
    quota->is_settling = false;
    wait_queue_wake_all(quota->volume->scheduler, &quota->idle);
    arm(quota);
}

static void fire(struct environment_timer *timer)
{
    struct quota *quota = (struct quota *)(void *)((char *)timer - offsetof(struct quota, timer));
    quota->due_ns = 0;
    quota->is_armed = false;
    quota->is_settling = true;
    coroutine_start(quota->volume->scheduler, "quota update", settle, quota);
}

void quota_stop(struct quota *quota)
{
    struct volume *volume = quota->volume;
    quota->is_stopped = true;
    if (quota->is_armed)
        environment_timer_disarm(volume->environment, &quota->timer);
    quota->is_armed = false;
    if (quota_cancel_switch(quota))
        freeze_end(volume->freeze);
    while (quota->is_settling || quota->is_switching)
        wait_queue_wait(volume->scheduler, &quota->idle);
    if (volume->journal != NULL && volume_check(volume) == 0)
        settle_idle(quota, UINT64_MAX);
}
