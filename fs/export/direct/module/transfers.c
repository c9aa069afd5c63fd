// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// A bio's way along a route to the LUN, and back.
#include <linux/blk-cgroup.h>
#include <linux/ktime.h>

#include "lunfs_direct.h"

enum { RESERVED_BIOS = 16 };

struct transfer {
    struct disk *disk;
    struct lun *lun;
    struct bio *original;
    bool epoch;
    u64 began_ns;
    unsigned long began_at; // for the disk's statistics
    struct bio clone;       // last
};

int transfers_init(struct disk *disk)
{
    int result = bioset_init(&disk->splits, RESERVED_BIOS, 0, 0);
    if (result == 0)
        result = bioset_init(&disk->clones, RESERVED_BIOS, offsetof(struct transfer, clone), 0);
    return result;
}

void transfers_exit(struct disk *disk)
{
    bioset_exit(&disk->splits);
    bioset_exit(&disk->clones);
}

// The daemon's own lease check, on the daemon's own memory (rule 10).
static bool is_gate_open(const struct disk *disk, u64 now_ns)
{
    for (unsigned i = 0; i < DIRECT_CLOSED_FLAGS; i++) {
        if (READ_ONCE(*disk->closed[i]) != 0)
            return false;
    }
    return now_ns < READ_ONCE(*disk->lease_ns);
}

// Before the bio is ended or queued: until then its sender keeps the disk alive.
static void leave(struct disk *disk, bool epoch)
{
    if (atomic_dec_and_test(&disk->transfer_counts[epoch]) &&
        (READ_ONCE(disk->is_recalled) || READ_ONCE(disk->has_barrier)))
        wake_up_all(&disk->news);
}

// --- counting ------------------------------------------------------------------------------------

static void report_activity(struct disk *disk)
{
    WRITE_ONCE(disk->is_active, true);
    WRITE_ONCE(disk->must_report_activity, true);
    wake_up_all(&disk->news);
}

static void count(const struct transfer *transfer, u64 now_ns)
{
    struct disk *disk = transfer->disk;
    struct direct_count __percpu *counts =
        transfer->lun->counts + (bio_op(transfer->original) == REQ_OP_WRITE);
    u64 latency_ns = now_ns - transfer->began_ns;
    unsigned bucket = 0;
    while (bucket < DIRECT_BOUNDS && latency_ns > disk->bounds_ns[bucket])
        bucket++;
    this_cpu_add(counts->bytes, transfer->original->bi_iter.bi_size);
    this_cpu_add(counts->sum_ns, latency_ns);
    this_cpu_inc(counts->buckets[bucket]);
    this_cpu_write(counts->last_ns, now_ns);
    if (!READ_ONCE(disk->is_active))
        report_activity(disk);
}

static void collect(const struct direct_count __percpu *counts, struct direct_count *collected,
                    struct direct_count *news)
{
    int cpu;
    *news = (struct direct_count){0};
    for_each_possible_cpu (cpu) {
        const struct direct_count *own = per_cpu_ptr(counts, cpu);
        news->bytes += READ_ONCE(own->bytes);
        news->sum_ns += READ_ONCE(own->sum_ns);
        news->last_ns = max_t(u64, news->last_ns, READ_ONCE(own->last_ns));
        for (unsigned i = 0; i <= DIRECT_BOUNDS; i++)
            news->buckets[i] += READ_ONCE(own->buckets[i]);
    }
    const struct direct_count before = *collected;
    *collected = *news;
    news->bytes -= before.bytes;
    news->sum_ns -= before.sum_ns;
    for (unsigned i = 0; i <= DIRECT_BOUNDS; i++)
        news->buckets[i] -= before.buckets[i];
}

// A transfer that ends at this very moment may be found only by the next call, at the latest by the
// one after the drain.
int transfers_collect(struct disk *disk, struct direct_counts *counts)
{
    if (counts->index == 0)
        smp_store_mb(disk->is_active, false);
    if (counts->index >= disk->lun_count)
        return -ENOENT;
    struct lun *lun = disk->luns[counts->index];
    counts->descriptor = lun->descriptor;
    for (unsigned i = 0; i < 2; i++)
        collect(lun->counts + i, &lun->collected[i], &counts->of[i]);
    return 0;
}

// --- to the LUN ----------------------------------------------------------------------------------

// No error of the LUN reaches the sender: the daemon decides whether to wait, to repeat or to fail
// (rule 49). A read counts only under a valid lease (rule 47).
static void on_transferred(struct bio *clone)
{
    struct transfer *transfer = container_of(clone, struct transfer, clone);
    struct disk *disk = transfer->disk;
    struct bio *bio = transfer->original;
    bool epoch = transfer->epoch;
    u64 now_ns = ktime_get_boottime_ns();
    bool is_done = clone->bi_status == BLK_STS_OK &&
                   (bio_op(bio) == REQ_OP_WRITE || is_gate_open(disk, now_ns));
    if (is_done)
        count(transfer, now_ns);
    bio_end_io_acct(bio, transfer->began_at);
    bio_put(clone);
    leave(disk, epoch);
    if (is_done)
        bio_endio(bio);
    else
        request_queue(disk, bio);
}

static bool is_aligned(struct bio *bio, unsigned mask)
{
    struct bio_vec vector;
    struct bvec_iter at;
    u64 bits = bio->bi_iter.bi_sector << SECTOR_SHIFT;
    bio_for_each_bvec (vector, bio, at)
        bits |= vector.bv_offset | vector.bv_len;
    return (bits & mask) == 0;
}

// The lease is checked last, because the allocation may wait. The clone belongs to the root cgroup
// and has the usual priority, so that nothing of the sender's can hold it back after that check.
static bool send(struct disk *disk, struct bio *bio, struct lun *lun, sector_t lun_sector,
                 bool epoch)
{
    if (!is_aligned(bio, lun->alignment_mask))
        return false;
    struct bio *clone = bio_alloc_clone(lun->device, bio, GFP_NOIO, &disk->clones);
    if (clone == NULL)
        return false;
    struct transfer *transfer = container_of(clone, struct transfer, clone);
    bio_associate_blkg_from_css(clone, NULL);
    clone->bi_ioprio = 0;
    clone->bi_opf &= REQ_OP_MASK | REQ_SYNC | REQ_IDLE;
    clone->bi_iter.bi_sector = lun_sector;
    clone->bi_end_io = on_transferred;
    transfer->disk = disk;
    transfer->lun = lun;
    transfer->original = bio;
    transfer->epoch = epoch;
    transfer->began_ns = ktime_get_boottime_ns();
    if (!is_gate_open(disk, transfer->began_ns)) {
        bio_put(clone);
        return false;
    }
    transfer->began_at = bio_start_io_acct(bio);
    submit_bio_noacct(clone);
    return true;
}

// Returns the first `sectors` of the bio, and submits the rest again. NULL: the bio has failed.
static struct bio *take_front(struct disk *disk, struct bio *bio, sector_t sectors)
{
    if (bio_sectors(bio) <= sectors)
        return bio;
    struct bio *front = bio_split(bio, (int)sectors, GFP_NOIO, &disk->splits);
    if (IS_ERR_OR_NULL(front))
        return NULL;
    bio_chain(front, bio);
    submit_bio_noacct(bio);
    return front;
}

// True: the caller is counted in `*epoch`, and `found` is a copy of the route.
static bool enter(struct disk *disk, const struct bio *bio, struct route *found, bool *epoch)
{
    read_lock(&disk->routes_lock);
    const struct route *route = route_find(disk, bio->bi_iter.bi_sector);
    bool is_entered = route != NULL && (route->is_writable || bio_op(bio) == REQ_OP_READ);
    if (is_entered) {
        *found = *route;
        *epoch = disk->epoch;
        atomic_inc(&disk->transfer_counts[*epoch]);
    }
    read_unlock(&disk->routes_lock);
    if (is_entered)
        smp_mb(); // whoever closes the gate and then finds no transfer is seen by this one
    return is_entered;
}

// Flushes and forced writes go to the daemon, because they also commit the file's extents.
void transfer_submit(struct bio *bio)
{
    struct disk *disk = bio->bi_bdev->bd_disk->private_data;
    sector_t sector = bio->bi_iter.bi_sector, sectors = DIRECT_REQUEST_SECTORS_MAX;
    struct route route;
    bool epoch = false;
    if (!bio_has_data(bio)) {
        request_queue(disk, bio);
        return;
    }
    bool is_entered = !op_is_flush(bio->bi_opf) && enter(disk, bio, &route, &epoch);
    struct bio *front =
        take_front(disk, bio, is_entered ? min(sectors, route.end - sector) : sectors);
    if (is_entered && front != NULL &&
        send(disk, front, disk->luns[route.lun], route.lun_sector + (sector - route.sector), epoch))
        return;
    if (is_entered)
        leave(disk, epoch);
    if (front != NULL)
        request_queue(disk, front);
    else
        bio_io_error(bio);
}
