// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// A bio's way along a route to the LUN, and back.
#include <linux/blk-cgroup.h>
#include <linux/ktime.h>
#include <linux/sched.h>

#include "lunfs_direct.h"

enum { RESERVED_BIOS = 16 };

struct transfer {
    struct disk *disk;
    struct direct_count __percpu *counts;
    struct bio *original;
    struct first_write *first_write; // NULL: it has a route
    bool epoch;
    u64 began_ns;
    unsigned long began_at; // for the disk's statistics
    struct bio clone;       // last
};

// What became of a bio that had a route.
enum outcome { OUTCOME_TAKEN, OUTCOME_FOR_DAEMON, OUTCOME_MUST_WAIT };

// --- senders that must not wait ------------------------------------------------------------------

// The bios keep the disk alive only until the last one has ended.
static void resubmit(struct work_struct *work)
{
    struct disk *disk = container_of(work, struct disk, resubmit);
    struct bio_list bios;
    struct blk_plug plug;
    spin_lock_irq(&disk->waiting_lock);
    bios = disk->deferred;
    bio_list_init(&disk->deferred);
    spin_unlock_irq(&disk->waiting_lock);
    blk_start_plug(&plug);
    for (struct bio *bio; (bio = bio_list_pop(&bios)) != NULL;) {
        transfer_detach(bio); // its cgroup has been charged
        submit_bio_noacct(bio);
    }
    blk_finish_plug(&plug);
    disk_put(disk);
}

// A sender would get EAGAIN for a part of a request whose other parts are in flight, and not every
// sender repeats that.
void transfer_defer(struct disk *disk, struct bio *bio)
{
    unsigned long flags;
    bio->bi_opf &= ~REQ_NOWAIT;
    spin_lock_irqsave(&disk->waiting_lock, flags);
    bool is_first = bio_list_empty(&disk->deferred);
    bio_list_add(&disk->deferred, bio);
    if (is_first) {
        kref_get(&disk->references);
        queue_work(direct_workqueue, &disk->resubmit);
    }
    spin_unlock_irqrestore(&disk->waiting_lock, flags);
}

static gfp_t memory_for(const struct bio *bio)
{
    return bio->bi_opf & REQ_NOWAIT ? GFP_NOWAIT | __GFP_NOWARN : GFP_NOIO;
}

int transfers_init(struct disk *disk)
{
    INIT_WORK(&disk->resubmit, resubmit);
    disk->other_counts =
        __alloc_percpu(sizeof(disk->others_collected), __alignof__(struct direct_count));
    int result = disk->other_counts != NULL ? 0 : -ENOMEM;
    if (result == 0)
        result = bioset_init(&disk->splits, RESERVED_BIOS, 0, 0);
    if (result == 0)
        result = bioset_init(&disk->clones, RESERVED_BIOS, offsetof(struct transfer, clone), 0);
    return result;
}

void transfers_exit(struct disk *disk)
{
    bioset_exit(&disk->splits);
    bioset_exit(&disk->clones);
    free_percpu(disk->other_counts);
}

// --- being counted -------------------------------------------------------------------------------

// The daemon's own lease check, on the daemon's own memory (rule 10).
static bool is_gate_open(const struct disk *disk, u64 now_ns)
{
    for (unsigned i = 0; i < DIRECT_CLOSED_FLAGS; i++) {
        if (READ_ONCE(*disk->closed[i]) != 0)
            return false;
    }
    return now_ns < READ_ONCE(*disk->lease_ns);
}

// True: the caller is counted in `*epoch`, and `found` is a copy of the route. The checks of
// readers may have begun after a read was submitted, so they are tested with the route (rule 63).
static bool enter(struct disk *disk, const struct route_set *set, const struct bio *bio,
                  struct route *found, bool *epoch)
{
    read_lock(&disk->routes_lock);
    const struct route *route = route_find(set, bio->bi_iter.bi_sector);
    bool is_entered =
        route_admits(route, bio) && (!READ_ONCE(disk->checks_readers) || is_unlocked_read(bio));
    if (is_entered) {
        *found = *route;
        *epoch = count_in(disk);
    }
    read_unlock(&disk->routes_lock);
    return is_entered;
}

// Before the bio is ended or queued: until then its sender keeps the disk alive.
static void leave(struct disk *disk, bool epoch)
{
    if (atomic_dec_and_test(&disk->transfer_counts[epoch]) &&
        (READ_ONCE(disk->is_recalled) || READ_ONCE(disk->has_barrier)))
        wake_up_all(&disk->news);
}

// --- to the LUN ----------------------------------------------------------------------------------

// The data that follows a flush is a step of its own.
static void finish(struct disk *disk, struct bio *bio)
{
    if ((bio->bi_opf & REQ_PREFLUSH) && bio_sectors(bio) > 0) {
        bio->bi_opf &= ~REQ_PREFLUSH;
        transfer_defer(disk, bio);
    } else {
        bio_endio(bio);
    }
}

// No error of the LUN reaches the sender: the daemon decides whether to wait, to repeat or to fail
// (rule 49). A read counts only under a valid lease (rule 47).
static void on_transferred(struct bio *clone)
{
    struct transfer *transfer = container_of(clone, struct transfer, clone);
    struct disk *disk = transfer->disk;
    struct bio *bio = transfer->original;
    bool epoch = transfer->epoch;
    u64 now_ns = ktime_get_boottime_ns();
    bool must_wait = clone->bi_status == BLK_STS_AGAIN && (bio->bi_opf & REQ_NOWAIT);
    bool is_done = clone->bi_status == BLK_STS_OK &&
                   (bio_op(bio) == REQ_OP_WRITE || is_gate_open(disk, now_ns));
    if (transfer->first_write != NULL)
        is_done = first_write_end(disk, transfer->first_write, is_done);
    if (is_done)
        count_transfer(disk, transfer->counts,
                       bio->bi_opf & REQ_PREFLUSH ? 0 : bio->bi_iter.bi_size, transfer->began_ns,
                       now_ns);
    bio_end_io_acct(bio, transfer->began_at);
    bio_put(clone);
    leave(disk, epoch);
    if (is_done)
        finish(disk, bio);
    else if (must_wait)
        transfer_defer(disk, bio);
    else
        request_queue(disk, bio);
}

bool transfer_is_aligned(struct bio *bio, unsigned mask)
{
    struct bio_vec vector;
    struct bvec_iter at;
    u64 bits = bio->bi_iter.bi_sector << SECTOR_SHIFT;
    bio_for_each_bvec (vector, bio, at)
        bits |= vector.bv_offset | vector.bv_len;
    return (bits & mask) == 0;
}

// Nothing of the sender's may hold it back after the lease was checked.
void transfer_detach(struct bio *clone)
{
    bio_associate_blkg_from_css(clone, NULL);
    clone->bi_ioprio = 0;
}

// The lease is checked last, because an allocation may wait. False: the clone is freed.
static bool begin(struct disk *disk, struct bio *bio, struct bio *clone,
                  struct direct_count __percpu *counts, bool epoch)
{
    struct transfer *transfer = container_of(clone, struct transfer, clone);
    transfer_detach(clone);
    clone->bi_end_io = on_transferred;
    transfer->disk = disk;
    transfer->counts = counts;
    transfer->original = bio;
    transfer->first_write = NULL;
    transfer->epoch = epoch;
    transfer->began_ns = ktime_get_boottime_ns();
    if (!is_gate_open(disk, transfer->began_ns)) {
        bio_put(clone);
        return false;
    }
    transfer->began_at = bio_start_io_acct(bio);
    return true;
}

static enum outcome send(struct disk *disk, struct bio *bio, const struct route *route,
                         struct first_write *first_write, bool epoch)
{
    struct lun *lun = disk->luns[route->lun];
    if (!transfer_is_aligned(bio, lun->alignment_mask))
        return OUTCOME_FOR_DAEMON;
    if ((bio->bi_opf & REQ_NOWAIT) && !bdev_nowait(lun->device))
        return OUTCOME_MUST_WAIT;
    struct bio *clone = bio_alloc_clone(lun->device, bio, memory_for(bio), &disk->clones);
    if (clone == NULL)
        return bio->bi_opf & REQ_NOWAIT ? OUTCOME_MUST_WAIT : OUTCOME_FOR_DAEMON;
    clone->bi_opf &= REQ_OP_MASK | REQ_SYNC | REQ_IDLE | REQ_FUA | REQ_NOWAIT;
    clone->bi_iter.bi_sector = route->lun_sector + (bio->bi_iter.bi_sector - route->sector);
    if (!begin(disk, bio, clone, lun->counts + (bio_op(bio) == REQ_OP_WRITE), epoch))
        return OUTCOME_FOR_DAEMON;
    container_of(clone, struct transfer, clone)->first_write = first_write;
    submit_bio_noacct(clone);
    return OUTCOME_TAKEN;
}

// For a bio that needs no LUN.
static enum outcome answer(struct disk *disk, struct bio *bio, unsigned kind, bool epoch)
{
    u64 now_ns = ktime_get_boottime_ns();
    if (!is_gate_open(disk, now_ns))
        return OUTCOME_FOR_DAEMON;
    if (kind == OTHER_HOLE_READS)
        zero_fill_bio(bio);
    count_transfer(disk, disk->other_counts + kind,
                   kind == OTHER_FLUSHES ? 0 : bio->bi_iter.bi_size, now_ns, now_ns);
    bio_end_io_acct(bio, bio_start_io_acct(bio));
    leave(disk, epoch);
    finish(disk, bio);
    return OUTCOME_TAKEN;
}

static void follow_outcome(struct disk *disk, struct bio *bio, enum outcome outcome, bool epoch)
{
    if (outcome == OUTCOME_TAKEN)
        return;
    leave(disk, epoch);
    if (outcome == OUTCOME_MUST_WAIT)
        transfer_defer(disk, bio);
    else
        request_gather(disk, bio);
}

// --- flushes -------------------------------------------------------------------------------------

static struct bio *new_flush(struct disk *disk, unsigned lun, gfp_t memory)
{
    return bio_alloc_bioset(disk->luns[lun]->device, 0, REQ_OP_WRITE | REQ_PREFLUSH | REQ_SYNC,
                            memory, &disk->clones);
}

static unsigned find_cache(const struct disk *disk, unsigned lun, unsigned lun_count)
{
    while (lun < lun_count && !bdev_write_cache(disk->luns[lun]->device))
        lun++;
    return lun;
}

// Only the first allocation may wait, because the pool could not give back what is not submitted.
static enum outcome flush_luns(struct disk *disk, struct bio *bio, bool epoch)
{
    unsigned count = smp_load_acquire(&disk->lun_count), lun = find_cache(disk, 0, count);
    if (lun == count)
        return answer(disk, bio, OTHER_FLUSHES, epoch);
    if (bio->bi_opf & REQ_NOWAIT)
        return OUTCOME_MUST_WAIT;
    struct bio *first = new_flush(disk, lun, GFP_NOIO);
    if (!begin(disk, bio, first, disk->other_counts + OTHER_FLUSHES, epoch))
        return OUTCOME_FOR_DAEMON;
    while ((lun = find_cache(disk, lun + 1, count)) < count) {
        struct bio *next = new_flush(disk, lun, GFP_NOWAIT | __GFP_NOWARN);
        if (next == NULL) {
            bio_io_error(first);
            return OUTCOME_TAKEN;
        }
        transfer_detach(next);
        bio_chain(next, first);
        submit_bio_noacct(next);
    }
    submit_bio_noacct(first);
    return OUTCOME_TAKEN;
}

static void submit_flush(struct disk *disk, struct bio *bio)
{
    read_lock(&disk->routes_lock);
    bool is_settled = READ_ONCE(disk->is_settled);
    bool epoch = is_settled && count_in(disk);
    read_unlock(&disk->routes_lock);
    if (is_settled)
        follow_outcome(disk, bio, flush_luns(disk, bio, epoch), epoch);
    else
        request_queue(disk, bio);
}

// --- a new bio -----------------------------------------------------------------------------------

// Returns the first `sectors` of the bio, and submits the rest again. NULL: that is not possible.
static struct bio *take_front(struct disk *disk, struct bio *bio, sector_t sectors)
{
    if (bio_sectors(bio) <= sectors)
        return bio;
    struct bio *front = bio_split(bio, (int)sectors, memory_for(bio), &disk->splits);
    if (IS_ERR_OR_NULL(front))
        return NULL;
    bio_chain(front, bio);
    submit_bio_noacct(bio);
    return front;
}

static bool may_take_route(const struct disk *disk, const struct bio *bio)
{
    return !is_of_other_writer(bio) && (!(bio->bi_opf & REQ_FUA) || READ_ONCE(disk->sends_flushes));
}

static void submit_data(struct disk *disk, struct bio *bio)
{
    sector_t sectors = DIRECT_REQUEST_SECTORS_MAX;
    struct first_write *first_write = NULL;
    struct route route;
    bool epoch = false;
    bool has_route = may_take_route(disk, bio) &&
                     (enter(disk, &disk->routes, bio, &route, &epoch) ||
                      (first_write = first_write_begin(disk, bio, &route, &epoch)) != NULL);
    bool is_hole =
        !has_route && bio_op(bio) == REQ_OP_READ && enter(disk, &disk->holes, bio, &route, &epoch);
    if (has_route || is_hole)
        sectors = min(sectors, route.end - bio->bi_iter.bi_sector);
    struct bio *front = take_front(disk, bio, sectors);
    enum outcome outcome = OUTCOME_FOR_DAEMON;
    if (front != NULL && has_route)
        outcome = send(disk, front, &route, first_write, epoch);
    else if (front != NULL && is_hole)
        outcome = answer(disk, front, OTHER_HOLE_READS, epoch);
    if (outcome == OUTCOME_TAKEN)
        return;
    if (first_write != NULL)
        first_write_end(disk, first_write, false);
    if (has_route || is_hole)
        leave(disk, epoch);
    if (outcome == OUTCOME_MUST_WAIT || (front == NULL && (bio->bi_opf & REQ_NOWAIT)))
        transfer_defer(disk, front != NULL ? front : bio);
    else if (front == NULL)
        bio_io_error(bio);
    else
        request_gather(disk, front);
}

static void submit_without_data(struct disk *disk, struct bio *bio)
{
    struct route hole;
    bool epoch;
    bool unmaps = bio_op(bio) == REQ_OP_DISCARD ||
                  (bio_op(bio) == REQ_OP_WRITE_ZEROES && !(bio->bi_opf & REQ_NOUNMAP));
    if (!unmaps || is_of_other_writer(bio) || (bio->bi_opf & REQ_FUA) ||
        !enter(disk, &disk->holes, bio, &hole, &epoch)) {
        request_queue(disk, bio);
        return;
    }
    follow_outcome(disk, bio,
                   bio_end_sector(bio) <= hole.end ? answer(disk, bio, OTHER_HOLE_DISCARDS, epoch)
                                                   : OUTCOME_FOR_DAEMON,
                   epoch);
}

void transfer_submit(struct bio *bio)
{
    struct disk *disk = bio->bi_bdev->bd_disk->private_data;
    if (!(current->flags & PF_WQ_WORKER) || current_work() != &disk->resubmit)
        sender_note(disk, bio);
    if (bio->bi_opf & REQ_PREFLUSH)
        submit_flush(disk, bio);
    else if (bio_has_data(bio))
        submit_data(disk, bio);
    else
        submit_without_data(disk, bio);
}
