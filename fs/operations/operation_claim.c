// SPDX-License-Identifier: Apache-2.0
// Who runs a disk (rules 12 and 13). Two things say so, and both are needed:
//
//   LOCK_OWNER EXCLUSIVE   here for as long as this process serves the disk; goes with its death,
//                          once nothing of its I/O can land any more
//   the claim              in the inode; stays, for the machine that the disk belongs to lives on
//
//   n1  serves D: owner lock, claim (n1, 5) ── worker dies; QEMU lives ── new worker: is it still
//                                                                         (n1, 5)? goes on
//   n2           claim D? EBUSY: n1's lock     claim D? EBUSY: n1's claim;
//                                              --force: claim (n2, 6) ──► n1's new worker: not mine
//                                                                         any more: no byte lands
//
// A machine that moves (rule 29) has its claim offered: it names no export any more. Whoever takes
// it raises the generation, so of all that ask for the same one exactly one gets it:
//
//   n1  offers (n1, 5) ── "go" ── hears nothing ──────── claim after 5? ESTALE: never runs again
//   n2                      └──► claim after 5: (n2, 6), runs
//
// A VM with a standby (rule 84) needs no offer. The owner renews its ownership under the owner's
// lock, and the standby succeeds to it under the same lock, so only one of them raises generation
// 6:
//
//   n1  renews (n1, 6) ── link lost ─┬─ renews (n1, 7), runs alone
//                                    └─ dies ── fenced, recovered
//   n2                    succeeds to 6? EBUSY ··· ESTALE, or else ──► (n2, 7), runs
#include <errno.h>
#include <string.h>

#include "base/sabotage.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/files/receipts.h"
#include "fs/files/write_offers.h"
#include "fs/locks/cluster_lock.h"
#include "fs/operations/claim_exchange.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"
#include "journal/journal.h"

enum { TRIES = 9 };
static const uint64_t try_pause_ns = 600000; // doubled each time: 0.3 s in all

struct claiming {
    struct inode *inode;
    struct disk_claim claim; // to be written
};

static int change_claim(struct transaction *t, void *context)
{
    struct claiming *claiming = context;
    transaction_change_inode(t, claiming->inode);
    inode_set_claim(claiming->inode, &claiming->claim);
    return 0;
}

static int write_claim(struct inode *inode, const struct disk_claim *claim)
{
    struct claiming claiming = {inode, *claim};
    struct transaction t;
    transaction_init(&t, inode->volume, inode->number);
    allocator_allow_margin(&t.space); // a machine starts on a full volume, too
    t.charge.is_exempt = true;        // it uses no space, and must not wait for the ledger's lock
    transaction_add_credits(&t, 1);
    return transaction_run(&t, change_claim, &claiming);
}

// --- who may have it -----------------------------------------------------------------------------

static bool is_same(const struct disk_claim *a, const struct disk_claim *b)
{
    return a->node_id == b->node_id && a->generation == b->generation &&
           memcmp(a->export_id, b->export_id, sizeof(a->export_id)) == 0;
}

// This very wish has made the claim: before its process died, or its answer was lost. A worker may
// die between a renewal and its note of it. Any other owner would have replaced the export's ID.
static bool is_granted(const struct claim_wish *wish, const struct disk_claim *found)
{
    struct disk_claim wanted = wish->claim;
    if (wish->after != 0)
        wanted.generation = wish->after + 1;
    else if (found->generation > wanted.generation && !SABOTAGE(standby_resumes_exactly))
        wanted.generation = found->generation;
    return (wish->resumes || wish->after != 0) && is_same(&wanted, found);
}

static bool has_lost(const struct claim_wish *wish, const struct disk_claim *found)
{
    if (wish->succeeds && SABOTAGE(standby_any_generation))
        return false;
    return wish->after != 0 && !is_granted(wish, found) && !SABOTAGE(disk_any_generation) &&
           (found->generation != wish->after || found->node_id == 0);
}

static bool may_take(const struct claim_wish *wish, const struct disk_claim *found)
{
    if (wish->resumes)
        return SABOTAGE(disk_resumes_blindly);
    if (wish->after != 0)
        return !has_lost(wish, found) &&
               (disk_claim_is_offer(found) || wish->succeeds || SABOTAGE(disk_taken_unoffered));
    return found->node_id == 0 || disk_claim_is_offer(found) ||
           found->node_id == wish->claim.node_id || wish->is_forced ||
           (wish->is_gone != NULL && wish->is_gone(wish->context, found->node_id));
}

static int refuse(struct claim_wish *wish, const struct disk_claim *found)
{
    int result = has_lost(wish, found) ? -ESTALE : -EBUSY;
    wish->claim = *found;
    return result;
}

static void use_receipts(struct open_inode *open, struct receipts *receipts,
                         struct receipt_ring *ring)
{
    write_offers_end(open);
    first_writes_set_ring(write_offers_of(open), ring);
    open->receipts = receipts;
}

// The lock of the inode is held, and with it the owner's.
static int take(struct open_inode *open, struct inode *inode, struct claim_wish *wish,
                const struct disk_claim *expected)
{
    struct disk_claim found;
    inode_get_claim(inode, &found);
    if (expected != NULL && !is_same(expected, &found))
        return -ESTALE;
    bool is_ours = is_granted(wish, &found);
    if (!is_ours && expected == NULL && !may_take(wish, &found))
        return refuse(wish, &found);
    wish->claim.generation = is_ours ? found.generation : found.generation + 1;
    // A next worker that found the new claim would take them for its own (rule 43).
    if (!wish->resumes && wish->receipts != NULL && !SABOTAGE(receipt_outlives_ownership))
        receipts_clear(wish->receipts);
    int result = is_ours ? 0 : write_claim(inode, &wish->claim);
    if (result != 0)
        return result;
    use_receipts(open, wish->receipts, wish->ring);
    if (open->receipts != NULL)
        result = wish->resumes ? receipts_redeem(open, inode, wish->ring)
                               : open_inode_flush(open, inode);
    open->keeps_claim = result == 0;
    return result != 0 ? result : open_inode_publish(open, inode, 0, 0);
}

static int take_locked(struct open_inode *open, struct claim_wish *wish,
                       const struct disk_claim *expected)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, open->volume, open->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    // Lanes of this node that write for others are let in no more.
    open_inode_drain(open);
    result = take(open, &inode, wish, expected);
    if (result != 0) // no flush may clear what was not redeemed
        use_receipts(open, NULL, NULL);
    live_inode_release(&inode, &set);
    return result;
}

// --- the owner's lock ----------------------------------------------------------------------------

static void release_owner(struct open_inode *open)
{
    struct cluster_lock *lock = open->owner_lock;
    open->owner_lock = NULL;
    open->keeps_claim = false;
    use_receipts(open, NULL, NULL);
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_give_back(lock); // nobody's callback would bring it
    cluster_lock_put(lock);
}

// A right that is on its way back from its last owner is there in a moment; one that is in use is
// not waited for.
static int try_for_a_moment(struct volume *volume, struct cluster_lock *lock)
{
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_TRY);
    for (unsigned i = 0; i < TRIES && result == -EAGAIN; i++) {
        environment_sleep(volume->environment, try_pause_ns << i);
        result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_TRY);
    }
    return result;
}

static int acquire_owner(struct open_inode *open)
{
    struct cluster_lock *lock =
        cluster_lock_get(open->volume->locks, lock_name_owner(open->number));
    int result = try_for_a_moment(open->volume, lock);
    if (result == 0)
        open->owner_lock = lock;
    else
        cluster_lock_put(lock);
    return result == -EAGAIN ? -EBUSY : result;
}

// Whose claim it is waits: the lock is with somebody who came too late, and is slow to find that
// out.
//
//   n2  has the claim ── worker dies ───────────── new worker: the lock is taken ······ goes on
//   n1  asks for the offer that was ── gets the lock ── stands still ───────── ESTALE ──┘
static int acquire_or_refuse(struct open_inode *open, struct claim_wish *wish)
{
    struct disk_claim found;
    for (;;) {
        int result = acquire_owner(open);
        if (result != -EBUSY)
            return result;
        result = operation_get_claim(open->volume, open->number, &found);
        if (result != 0 || !is_granted(wish, &found))
            return result != 0 ? result : refuse(wish, &found);
    }
}

// A claim that nobody serves is left by a host that crashed, and must not keep its VM from being
// deleted. The owner's lock ranks before the inode's, so it is only tried.
int operation_check_removable(const struct inode *inode)
{
    struct disk_claim claim;
    if (!inode_is_regular(inode) || !inode_is_claimed(inode))
        return 0;
    struct cluster_lock *lock =
        cluster_lock_get(inode->volume->locks, lock_name_owner(inode->number));
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, LOCK_TRY);
    if (result == 0) {
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
        cluster_lock_give_back(lock);
    }
    cluster_lock_put(lock);
    if (result != -EAGAIN)
        return result;
    inode_get_claim(inode, &claim);
    log_notice(inode->volume->log, "cannot remove inode %llu: it is the disk of a VM on node %u",
               (unsigned long long)inode->number, claim.node_id);
    return -EBUSY;
}

// Not the owner's: no callback would get it away from somebody who does not come after all.
void operation_expect_claim(struct volume *volume, uint64_t number)
{
    const struct lock_name inode = lock_name_inode(number), open = lock_name_open(number);
    if (transaction_check_writable(volume) != 0)
        return;
    cluster_lock_prefetch(volume->locks, &inode, 1, LOCK_EXCLUSIVE, 0);
    cluster_lock_prefetch(volume->locks, &open, 1, LOCK_SHARED, LOCK_TRY);
}

// `expected` NULL: the wish says which claim may be replaced.
int operation_claim_from(struct volume *volume, struct open_file *file, struct claim_wish *wish,
                         const struct disk_claim *expected)
{
    struct open_inode *open = file->inode;
    int result = transaction_check_writable(volume);
    if (result == 0 && (open->owner_lock != NULL || open->writing_handles > 0))
        result = -ETXTBSY;
    if (result == 0)
        result = acquire_or_refuse(open, wish);
    if (result != 0)
        return result;
    result = take_locked(open, wish, expected);
    if (result == 0 && !wish->resumes && !SABOTAGE(hand_over_before_record))
        result = operation_sync_file(volume, file, false);
    if (result != 0)
        release_owner(open);
    return result;
}

int operation_claim(struct volume *volume, struct open_file *file, struct claim_wish *wish)
{
    return operation_claim_from(volume, file, wish, NULL);
}

// --- renewal -------------------------------------------------------------------------------------

// Requests continue meanwhile, so nothing is drained.
static int renew(struct open_inode *open, struct inode *inode, uint64_t generation)
{
    struct disk_claim claim;
    inode_get_claim(inode, &claim);
    bool flushes = open_inode_has_unmapped(open) && !SABOTAGE(standby_earlier_writes_unmapped);
    int result = flushes ? open_inode_flush_so_far(open, inode) : 0;
    if (result != 0 || claim.generation >= generation)
        return result;
    claim.generation = generation;
    return write_claim(inode, &claim);
}

// Not operation_sync_file, which would use up an error that is kept for the guest's next flush.
int operation_renew_claim(struct volume *volume, struct open_file *file, uint64_t generation)
{
    struct open_inode *open = file->inode;
    struct inode inode;
    LOCK_SET(set);
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = live_inode_acquire(&inode, &set, volume, open->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    result = open->keeps_claim ? renew(open, &inode, generation) : -EINVAL;
    live_inode_release(&inode, &set);
    return result != 0 || SABOTAGE(standby_renewal_uncommitted) ? result
                                                                : journal_sync(volume->journal);
}

void operation_expect_renewal(struct volume *volume, uint64_t number)
{
    const struct lock_name freeze = lock_name_freeze(), inode = lock_name_inode(number);
    if (transaction_check_writable(volume) != 0)
        return;
    cluster_lock_prefetch(volume->locks, &freeze, 1, LOCK_SHARED, 0);
    cluster_lock_prefetch(volume->locks, &inode, 1, LOCK_EXCLUSIVE, 0);
}

// --- the end of an ownership ---------------------------------------------------------------------

// The generation stays: the next one's is higher. `label`: of the offer; NULL: the claim ends.
static int give_up_claim(struct open_inode *open, const uint8_t *label)
{
    struct inode inode;
    struct disk_claim claim;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, open->volume, open->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    inode_get_claim(&inode, &claim);
    if (label != NULL) {
        memcpy(claim.export_id, label, sizeof(claim.export_id));
        open->keeps_claim = false;
        open_inode_drain(open);
        result = open_inode_flush(open, &inode);
    } else {
        claim.node_id = 0;
    }
    if (result == 0)
        result = write_claim(&inode, &claim);
    live_inode_release(&inode, &set);
    return result;
}

int operation_offer_claim_as(struct volume *volume, struct open_file *file, const uint8_t label[16])
{
    int result = file->inode->owner_lock != NULL ? give_up_claim(file->inode, label) : -EINVAL;
    return result != 0 ? result : operation_sync_file(volume, file, false);
}

int operation_offer_claim(struct volume *volume, struct open_file *file)
{
    static const uint8_t for_any_node[16];
    return operation_offer_claim_as(volume, file, for_any_node);
}

int operation_withdraw_offer(struct volume *volume, struct open_file *file,
                             const struct disk_claim *expected)
{
    struct inode inode;
    struct disk_claim found;
    LOCK_SET(set);
    int result = transaction_check_writable(volume);
    if (result == 0)
        result = live_inode_acquire(&inode, &set, volume, file->inode->number, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    inode_get_claim(&inode, &found);
    bool is_unchanged = is_same(expected, &found);
    found.node_id = 0;
    if (is_unchanged)
        result = write_claim(&inode, &found);
    live_inode_release(&inode, &set);
    return result == 0 && is_unchanged ? operation_sync_file(volume, file, false) : result;
}

int operation_end_claim(struct open_file *file, bool keeps)
{
    struct open_inode *open = file->inode;
    int result = 0;
    if (open->owner_lock == NULL)
        return 0;
    write_offers_end(open);
    // An idle disk may keep the record that announces its ring.
    bool has_records = open->receipts != NULL && atomic_load(&open->receipts->count) > 0;
    int flushed = (open_inode_is_dirty(open) || has_records) && volume_check(open->volume) == 0
                      ? open_inode_flush_unlocked(open)
                      : 0;
    if (!keeps && volume_check(open->volume) == 0)
        result = give_up_claim(open, NULL);
    release_owner(open);
    return flushed != 0 ? flushed : result;
}

int operation_get_claim(struct volume *volume, uint64_t number, struct disk_claim *claim)
{
    struct inode inode;
    LOCK_SET(set);
    int result = live_inode_acquire(&inode, &set, volume, number, LOCK_SHARED);
    if (result != 0)
        return result;
    inode_get_claim(&inode, claim);
    live_inode_release(&inode, &set);
    return 0;
}
