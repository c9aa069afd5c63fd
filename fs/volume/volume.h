// SPDX-License-Identifier: Apache-2.0
// One mounted volume on one node: what the whole core shares. Wired in visible order by
// volume_start; no state of the core lives outside of it, so many can live in one process.
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "base/block/block_device.h"
#include "base/block/lun_table.h"
#include "base/error.h"
#include "base/lamport.h"
#include "base/log.h"
#include "base/runtime/environment.h"
#include "fs/format/format.h"
#include "fs/format/journal_format.h"
#include "fs/protocol/node_names.h"
#include "fs/volume/gate.h"
#include "fs/volume/lost_writes.h"
#include "fs/volume/upcalls.h"

struct allocator;
struct borrower;
struct cache;
struct intent_log;
struct held_pool;
struct freeze;
struct freeze_gate;
struct glimpses;
struct damage;
struct inode_table;
struct journal;
struct lost_data;
struct lun_access;
struct lock_table;
struct lun_copier;
struct quota;
struct space_watch;
struct volume_luns;
struct write_log;

struct volume_options {
    bool read_only;   // from the start: then there is no journal; or since a remount
    bool no_recovery; // read-only, no journal replay, no cluster: reads what is there
    bool is_local;
    bool discards;           // space that becomes free goes back to the LUN
    bool provisions_journal; // a thin LUN allocates the whole journal at mount
    bool strict_atime;       // else relatime
    bool no_atime, no_directory_atime;
    uint64_t cache_bytes;   // of metadata kept in memory; 0: CACHE_BYTES_DEFAULT
    uint64_t held_bytes;    // of appends that are acknowledged from memory; and of the intent log
    uint32_t shown_extents; // of a file that lanes are shown at once; 0: SHOWN_EXTENTS_MAX
    uint32_t shown_bytes;   // of the maps of all lanes; 0: half of the cache
    bool shares_small_maps; // a clone of any file shares its map, which lets tests use small ones
    bool keep_pages;        // the kernel may keep data, and
    bool keep_names;        // the kernel may keep names and attributes (docs/internals/caching.md)
};

// Where the data of the LUN that leaves stands, and where it is copied to. In struct volume; all 0:
// no LUN leaves.
struct lun_move_range {
    uint64_t first_block, end_block; // of the LUN; linear addresses (base/block/stripes.h)
    uint64_t span_first, span_end;   // the volume's addresses among which its are: more, if striped
    uint64_t target_block, target_id; // behind the volume's end
};

struct volume {
    struct environment *environment;
    struct scheduler *scheduler; // the environment's
    struct block_device *device;
    struct block_device *recovery_device; // the same LUNs, for replay
    struct lun_access *lun_access;        // NULL: there are no others than `device` has
    struct write_log *writes;             // of this node to the LUNs; NULL: none can leave
    struct log *log;
    struct volume_options options;
    struct geometry geometry;
    struct lamport_clock clock;
    struct gate *gate;
    uint32_t slot;                        // ours
    uint64_t incarnation;                 // ours in this slot
    const struct volume_upcalls *upcalls; // set by volume_start
    struct cache *cache;
    struct damage *damage;
    struct journal *journal; // NULL when read-only
    struct lock_table *locks;
    struct glimpses *glimpses;         // the cluster's; NULL: there is none
    struct restart_hold *restart_hold; // the worker's; may be NULL
    struct allocator *allocator;
    struct inode_table *inodes;
    struct freeze *freeze;
    struct space_watch *space_watch;
    struct volume_luns *luns;
    uint32_t lun_count; // behind the first one, that `device` has
    uint64_t lun_ids[FORMAT_FURTHER_LUNS_MAX];
    uint64_t member_slots;              // of the cluster's view, a bit each; 0: there is none
    char older_member[NODE_NAME_BYTES]; // of that view
    uint32_t lun_epoch;                 // geometry.lun_epoch that they are of
    bool had_last_lun;          // the last one held something until lately: lanes may read from it
    bool is_restarting;         // guests wait for the next worker from when the mount ends
    bool may_borrow;            // fs/admin/volume_features.h
    bool may_share_maps;        // likewise
    uint64_t lost_lun_id;       // one that was to take another's place and lacks something
    struct lun_move_range move; // a LUN leaves the volume
    struct lun_table *move_table; // ... for an indirect one; NULL: for a device
    struct lun_tables lun_tables; // of those that have left so
    struct lun_copier *lun_copier;
    struct quota *quota;             // NULL: nothing is charged
    struct freeze_gate *freeze_gate; // of it
    struct borrower *borrower;       // NULL: nothing is lent to the kernel
    struct held_pool *held_pool;     // the front end's; NULL: no append is held
    struct intent_log *intent_log;   // likewise; NULL: changes do not outlive the worker
    uint64_t page_write_count;       // these have no record in the intent log
    uint64_t synced_page_write_count;
    uint64_t last_read_tag;                        // given to a file (base/block/read_cache.h)
    struct lost_writes own_losses, *shared_losses; // see volume_lost_writes
    struct journal_format_context journal_context;
    LIST_HEAD(, interruptible) interruptibles; // fs/locks/interruptible.h
    int failure;                               // 0, or the negative error that ended this mount
    // A setting of the volume may have changed (fs/admin/io_control.h). Does not wait. May be NULL.
    void (*settings_changed)(void *settings_context);
    void *settings_context;
    // Called once, when the mount fails: the gate is shut by then. May be NULL.
    void (*failed)(void *context, int error);
    void *context;
    struct lost_data *lost_data; // NULL: none is known
};

// What a volume needs from its wiring; all of it outlives the volume.
struct volume_config {
    struct environment *environment;
    struct block_device *device;
    struct block_device *recovery_device; // NULL: `device`
    struct lun_access *lun_access;        // NULL: the volume has no LUN but what `device` has
    struct write_log *writes;             // where all writes to `device` are noted; NULL: nowhere
    struct log *log;
    struct gate *gate;
    struct volume_options options;
    struct geometry geometry;
    void (*failed)(void *context, int error);
    void *context;
};

// Reads the superblock, or the first good copy of it (with a warning), and checks it against the
// device: 0, -ERROR_SUPERBLOCK_*, -ERROR_VOLUME_SHRUNK, -errno. Waits.
int volume_read_geometry(struct block_device *device, struct scheduler *scheduler, struct log *log,
                         struct geometry *geometry);

// A volume that does no I/O yet: its clock and log can be used. Never NULL.
struct volume *volume_new(const struct volume_config *config);
// After volume_stop or volume_abandon, or if it was never started.
void volume_free(struct volume *volume);

// The journal of a slot as this volume configures it: for replay of others' and for its own.
void volume_journal_config(struct volume *volume, uint32_t slot, struct journal_config *config);

// Ends the mount because of `error` (logged once, with `where`): no further write, all waiters get
// the error, the mount answers EIO. Idempotent.
void volume_fail(struct volume *volume, int error, const char *where);
// 0, or the error that ended the mount.
static inline int volume_check(const struct volume *volume)
{
    return volume->failure;
}
// 0: this node may touch the LUN, and answer. -EAGAIN: not now; look again, the lease can be
// renewed without anybody telling. Another error: it never will.
static inline int volume_check_gate(const struct volume *volume)
{
    if (volume->failure != 0)
        return volume->failure;
    if (gate_has_ended(volume->gate))
        return -ERROR_STATE_ENDED;
    return gate_is_open(volume->gate, environment_boot_ns(volume->environment)) ? 0 : -EAGAIN;
}
// Whether this incarnation has not ended. If it has, what it acknowledged is the next one's.
static inline bool volume_may_continue(const struct volume *volume)
{
    return volume->failure == 0 && !gate_has_ended(volume->gate);
}

// They are in the mount's state if another worker may follow.
static inline struct lost_writes *volume_lost_writes(struct volume *volume)
{
    return volume->shared_losses != NULL ? volume->shared_losses : &volume->own_losses;
}
