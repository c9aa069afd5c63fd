// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
// A block device whose requests go straight to a LUN where lunfsd has given it a route, and to
// lunfsd in every other case (rule 64). It knows nothing of the file system.
//
//   bio ─► a route, aligned, lease valid? ─► a clone to the LUN ─► done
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
    bool is_writable;
};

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
    struct bio *fetched[DIRECT_TAGS];
    unsigned long fetched_at[DIRECT_TAGS]; // for the disk's statistics
    DECLARE_BITMAP(tags, DIRECT_TAGS);

    // A transfer is counted while it holds this lock and has found a route (rule 2). So whatever a
    // route leads to, the gate included, lasts until the routes are gone and the count is 0.
    rwlock_t routes_lock;
    struct rb_root routes;
    unsigned route_count;
    sector_t eviction_sector;    // goes round the disk
    atomic_t transfer_counts[2]; // by the epoch in which they began
    bool epoch;                  // changes with each barrier
    bool is_recalled, is_active, has_barrier;

    spinlock_t waiting_lock; // also taken when a transfer ends, in any context
    struct bio_list waiting;
    bool is_removed, must_report_activity;
};

// --- disk.c --------------------------------------------------------------------------------------

int disks_init(void);
void disks_exit(void);
// DIRECT_ADD to DIRECT_REMOVE.
int disk_obey(unsigned command, struct direct_device *device);
// With a reference; NULL: there is none.
struct disk *disk_get(u32 number);
void disk_put(struct disk *disk);

// --- routes.c; all but route_find under the session's mutex --------------------------------------

// Of the module, without a mutex.
int routes_init(void);
void routes_exit(void);
// Under routes_lock or the session's mutex.
const struct route *route_find(const struct disk *disk, sector_t sector);
// -EEXIST: it is there already.
int route_add(struct disk *disk, const struct direct_route *wanted);
void routes_forget(struct disk *disk, sector_t sector, sector_t end);
void routes_recall(struct disk *disk);
bool routes_are_drained(const struct disk *disk);
int routes_set_barrier(struct disk *disk);
bool routes_have_passed(const struct disk *disk);
void routes_release(struct disk *disk);

// --- transfers.c ---------------------------------------------------------------------------------

int transfers_init(struct disk *disk);
void transfers_exit(struct disk *disk);
void transfer_submit(struct bio *bio);
// Under the session's mutex.
int transfers_collect(struct disk *disk, struct direct_counts *counts);

// --- requests.c ----------------------------------------------------------------------------------

// Any context.
void request_queue(struct disk *disk, struct bio *bio);
bool requests_have_news(struct disk *disk);
void requests_fail_all(struct disk *disk);
// Under the session's mutex.
int requests_fetch(struct disk *disk, struct direct_news __user *news);
int request_copy(struct disk *disk, const struct direct_answer *answer);
int request_answer(struct disk *disk, const struct direct_answer *answer);
void requests_take_back(struct disk *disk);
