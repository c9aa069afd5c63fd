// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// A block device whose requests go straight to a LUN where lunfsd has given it a route, and to
// lunfsd in every other case (rules 64 and 98). It knows nothing of the file system.
//
//   bio ─► a route or an offer, lease valid? ─► a clone to the LUN ─► done
//                   │ no                           │ any error
//                   └────────► waiting ◄───────────┘
//                                 └─ fetched by the session ─► answered
#pragma once

#include <linux/bio.h>
#include <linux/blkdev.h>
#include <linux/kref.h>
#include <linux/mutex.h>
#include <linux/rbtree.h>
#include <linux/wait.h>
#include <linux/workqueue.h>

#include "direct_abi.h"

struct lun {
    struct file *file; // holds the slot's lock, by which the guard sees the last transfer end
    struct block_device *device;
    int descriptor;
    unsigned alignment_mask;
    struct direct_count __percpu *counts; // two on each CPU
    struct direct_count collected[2];
};

struct route {
    struct rb_node node;
    sector_t sector, end, lun_sector;
    u8 lun;
    bool is_writable, takes_forced;
};

struct route_set {
    struct rb_root tree;
    unsigned count;
    sector_t eviction_sector; // goes round the disk
};

// Adjacent bios that the session sees as one request.
struct fetched {
    struct bio_list bios;   // empty: the tag is free
    unsigned long began_at; // for the disk's statistics
    u64 change_count;       // of a flush: that of the disk when it began, if none was in progress
    u64 note_count;         // and that
    unsigned send_count;    // not reaped yet
};

enum { OTHER_FLUSHES, OTHER_HOLE_READS, OTHER_HOLE_DISCARDS, OTHER_KINDS };

enum { WAITING_UNCACHED, WAITING_CACHED, WAITING_KINDS };

struct disk {
    struct kref references; // the list of devices, the gendisk, the session
    struct gendisk *gendisk;
    u64 label;
    u32 number;
    bool is_read_only, is_started;
    struct bio_set splits, clones;
    wait_queue_head_t news;

    // Serializes the session's commands, and its beginning and end.
    struct mutex session_mutex;
    bool is_attached;
    struct page *gate_page;
    const u64 *lease_ns;
    const u8 *closed[DIRECT_CLOSED_FLAGS];
    u64 bounds_ns[DIRECT_BOUNDS];
    struct lun *luns[DIRECT_LUNS_MAX];
    unsigned lun_count;
    struct direct_count __percpu *other_counts; // OTHER_KINDS on each CPU
    struct direct_count others_collected[OTHER_KINDS];
    bool sends_flushes, checks_readers;
    struct pid *writer; // transfers only compare it
    u64 change_count;   // raised whenever a flush that has begun stops being the last one needed
    unsigned changes_in_progress;
    unsigned cached_count; // of the fetched requests
    struct fetched fetched[DIRECT_TAGS];
    DECLARE_BITMAP(tags, DIRECT_TAGS);

    // A transfer is counted while it holds this lock and has found a route (rule 2). So whatever a
    // route leads to, the gate included, lasts until the routes are gone and the count is 0.
    rwlock_t routes_lock;
    struct route_set routes, holes;
    atomic_t transfer_counts[2]; // by the epoch in which they began
    bool epoch;                  // changes with each barrier
    bool is_recalled, is_active, has_barrier;
    bool is_settled; // a flush of `luns` makes all completed writes durable

    spinlock_t offers_lock; // inside routes_lock. Also taken when a transfer ends, in any context
    struct offers *offers;  // NULL: none. Changed under the session's mutex too
    struct list_head first_writes; // in flight
    u64 note_count;

    spinlock_t waiting_lock; // also taken when a transfer ends, in any context
    struct bio_list waiting[WAITING_KINDS];
    struct bio_list deferred; // for `resubmit`, which may wait
    struct work_struct resubmit;
    struct list_head sent; // results of DIRECT_SEND
    unsigned sends_in_flight;
    bool is_removed, must_report_activity;
};

// For work that a write-back may wait for.
extern struct workqueue_struct *direct_workqueue;

static inline bool is_change(const struct bio *bio)
{
    return op_is_write(bio_op(bio)) && !(bio->bi_opf & REQ_PREFLUSH);
}

// The flags of O_DIRECT, by which the block layer knows such a write too. Its sender gets its
// error.
static inline bool is_uncached(const struct bio *bio)
{
    return bio_op(bio) != REQ_OP_WRITE ||
           (bio->bi_opf & (REQ_SYNC | REQ_IDLE | REQ_META)) == (REQ_SYNC | REQ_IDLE);
}

// sender_note gives a bio the driver's one flag, whose meaning depends on the operation.
static inline bool is_of_other_writer(const struct bio *bio)
{
    return (bio->bi_opf & REQ_DRV) && bio_op(bio) != REQ_OP_READ;
}

static inline bool is_unlocked_read(const struct bio *bio)
{
    return (bio->bi_opf & REQ_DRV) && bio_op(bio) == REQ_OP_READ;
}

static inline bool route_admits(const struct route *route, const struct bio *bio)
{
    return route != NULL && (bio_op(bio) == REQ_OP_READ ||
                             (bio->bi_opf & REQ_FUA ? route->takes_forced : route->is_writable));
}

// Under routes_lock. Returns the transfer's epoch.
static inline bool count_in(struct disk *disk)
{
    atomic_inc(&disk->transfer_counts[disk->epoch]);
    smp_mb__after_atomic(); // whoever closes the gate and then finds no transfer is seen by this
                            // one
    return disk->epoch;
}

static inline unsigned alignment_mask_of(struct block_device *device)
{
    return (bdev_logical_block_size(device) - 1) | bdev_dma_alignment(device);
}

// --- disk.c --------------------------------------------------------------------------------------

int disks_init(void);
void disks_exit(void);
// DIRECT_ADD to DIRECT_REMOVE.
int disk_obey(unsigned command, struct direct_device *device);
int disk_count_users(struct direct_use *use);
// With a reference; NULL: there is none.
struct disk *disk_get(u32 number);
void disk_put(struct disk *disk);

// --- routes.c; all but route_find under the session's mutex --------------------------------------

// Under routes_lock or the session's mutex.
const struct route *route_find(const struct route_set *set, sector_t sector);
// The first one that ends after `sector`.
const struct route *route_find_from(const struct route_set *set, sector_t sector);
// The index of that LUN in `disk->luns`, to which it is added if need be; or -errno.
int route_open_lun(struct disk *disk, int descriptor);
// -EEXIST: it is there already.
int route_add(struct disk *disk, const struct direct_route *wanted);
int route_add_hole(struct disk *disk, const struct direct_route *wanted);
void routes_forget(struct disk *disk, sector_t sector, sector_t end);
void routes_forget_holes(struct disk *disk);
// The block device of an open LUN, if the disk's users may reach it. Otherwise an ERR_PTR.
struct block_device *lun_check(const struct disk *disk, const struct file *file);
void routes_recall(struct disk *disk);
bool routes_are_drained(const struct disk *disk);
int routes_set_barrier(struct disk *disk);
bool routes_have_passed(const struct disk *disk);
void routes_release(struct disk *disk);

// --- offers.c ------------------------------------------------------------------------------------

// Under the session's mutex.
int offers_add(struct disk *disk, const struct direct_offers __user *wanted);
bool offers_withdraw(struct disk *disk, sector_t sector, sector_t end);
void offers_withdraw_all(struct disk *disk);
// NULL: the bio has no offer. Otherwise the caller is counted in `*epoch`, `route` is for the front
// of the bio, and first_write_end must follow.
struct first_write *first_write_begin(struct disk *disk, const struct bio *bio, struct route *route,
                                      bool *epoch);
// Any context. True: it has a note, and may be acknowledged.
bool first_write_end(struct disk *disk, struct first_write *write, bool is_written);
// The disk is settled from now on, unless a note has been added since it had `note_count`.
void offers_settle(struct disk *disk, u64 note_count);

// --- transfers.c ---------------------------------------------------------------------------------

int transfers_init(struct disk *disk);
void transfers_exit(struct disk *disk);
void transfer_submit(struct bio *bio);
// Submits it again from a thread that may wait. Any context.
void transfer_defer(struct disk *disk, struct bio *bio);
bool transfer_is_aligned(struct bio *bio, unsigned mask);
// Makes a bio that is meant for a LUN independent of the sender's cgroup and priority.
void transfer_detach(struct bio *clone);

// --- senders.c -----------------------------------------------------------------------------------

// In the context that has submitted the bio.
void sender_note(const struct disk *disk, struct bio *bio);

// --- counts.c ------------------------------------------------------------------------------------

// Any context, while the transfer is counted.
void count_transfer(struct disk *disk, struct direct_count __percpu *counts, unsigned bytes,
                    u64 began_ns, u64 now_ns);
// Under the session's mutex.
int counts_collect(struct disk *disk, struct direct_counts *counts);
void counts_collect_others(struct disk *disk, struct direct_other_counts *counts);

// --- sends.c -------------------------------------------------------------------------------------

// Takes the session's mutex itself, and may wait for the LUN without it.
int send_start(struct disk *disk, const struct direct_send *wanted);
bool sends_have_ended(struct disk *disk);
// Under the session's mutex. `results` may be NULL, which drops all.
int sends_reap(struct disk *disk, struct direct_results __user *results);

// --- sync.c --------------------------------------------------------------------------------------

int sync_init(void);
void sync_exit(void);

// --- requests.c ----------------------------------------------------------------------------------

// Any context.
void request_queue(struct disk *disk, struct bio *bio);
// From the sender's own context: adjacent cached writes are gathered first.
void request_gather(struct disk *disk, struct bio *bio);
bool requests_have_news(struct disk *disk);
void requests_fail_all(struct disk *disk);
// Under the session's mutex.
int requests_fetch(struct disk *disk, struct direct_news __user *news);
// NULL unless `tag` is that of a read or a write.
struct fetched *request_find_data(struct disk *disk, u32 tag);
int request_copy(struct disk *disk, const struct direct_answer *answer);
int request_answer(struct disk *disk, const struct direct_answer *answer);
void requests_take_back(struct disk *disk);
