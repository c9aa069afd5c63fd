// SPDX-License-Identifier: Apache-2.0
// The LUNs of a mounted volume behind its first one (docs/internals/volumes.md has the timelines):
// this node follows what the superblock names, and lets the volume have one more.
//
//   n1   opens the LUN ─► superblock names it ─► all beats tell of it? ─► superblock: larger
//   n2                      └► opens it ─► its beat tells of it ─┘          └► uses it
//
// On the core's thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/cluster/fencing/heartbeat.h"
#include "fs/volume/volume.h"

struct text;
struct volume_laggard;
struct volume_luns;

// How a node gets at LUNs: the daemon's way, or a simulator's. Both wait. Numbers count from 1: the
// first LUN behind the volume's first one.
struct lun_access {
    // Puts the LUN behind those that volume->device has. `is_new`: no other node has it yet, and
    // whoever had it before is to lose it. 0, -ERROR_LUN_MISSING, -errno, with a sentence in `why`.
    int (*add)(struct lun_access *access, const struct geometry *geometry, uint32_t number,
               bool is_new, struct text *why);
    // LUN `number` and the last one change places. Both hold the same, and nobody writes to either.
    // Does not wait. NULL: no LUN can leave.
    void (*exchange)(struct lun_access *access, uint32_t number);
    // Gives the last one back; the volume has nothing on it.
    void (*drop)(struct lun_access *access, uint32_t number);

    // As `add`, for one that is no device (base/block/lun_table.h). Its table follows, and is to be
    // copied. Neither waits. NULL: the volume cannot have such.
    void (*add_indirect)(struct lun_access *access, const struct geometry *geometry,
                         uint32_t number);
    void (*set_table)(void *access, uint32_t number, const struct lun_table *table);
    struct block_device *device; // from which tables are read: before the gate opens, too
};

// Before volume_start: opens all LUNs that hold something of the volume, as `geometry` says. 0, or
// the error of the one that is missing, logged. Waits.
int volume_luns_open(struct volume *volume, const struct geometry *geometry);
// What this node sees of the volume's LUNs through `device`.
static inline struct lun_sight volume_sight(const struct volume *volume,
                                            const struct block_device *device)
{
    uint32_t count = volume->lun_count;
    uint64_t last = count > 0 ? volume->lun_ids[count - 1] : 0;
    return (struct lun_sight){device->size_bytes / BLOCK_BYTES,
                              last != volume->lost_lun_id ? last : 0, volume->lun_epoch};
}

// Part of the volume's core (fs/volume/volume.c). Follows the superblock until it is stopped.
struct volume_luns *volume_luns_new(struct volume *volume);
// This node adds and exchanges no LUN any more. Waits.
void volume_luns_stop_changes(struct volume_luns *luns);
void volume_luns_stop(struct volume_luns *luns); // after that; waits
void volume_luns_free(struct volume_luns *luns);
// The superblock may name other LUNs than this node has: looks soon. Does not wait.
void volume_luns_look(struct volume_luns *luns);

// The first half of what follows: opens the LUN here and has the superblock name it, as the next
// one. Whoever goes no further leaves the volume as it was.
int volume_luns_name(struct volume *volume, uint64_t lun_id, struct text *why);
// The same for a LUN that takes the place of the one with the id `leaving_id` (lun_move.h): also
// -EINVAL, -ENOSPC.
int volume_luns_name_for(struct volume *volume, uint64_t lun_id, uint64_t leaving_id,
                         struct text *why);
// Ids are fresh: who has opened a LUN that was named before must not be taken for one who sees
// this.
//
// Lets the volume take the LUN whose label says `lun_id`, to its end. 0; -EBUSY: one is being added
// by this node, or the volume is frozen; -EAGAIN: the node in `laggard` does not see it, after some
// seconds; other errors of volume_change_superblock and of opening it. Unless it is 0 the volume is
// as it was, or the superblock still names a LUN that has nothing of it: the next one to be added
// takes its place. Waits for some beats of all nodes.
int volume_luns_add(struct volume *volume, uint64_t lun_id, struct volume_laggard *laggard,
                    struct text *why);

// Moves what the LUN `lun_id` holds to the one whose label says `onto_id`, which takes its place:
// lun_move, and then no superblock speaks of the old one any more. With an `onto_id` of 0 it moves
// into the volume's free space (lun_room.h).
int volume_luns_remove(struct volume *volume, uint64_t lun_id, uint64_t onto_id,
                       struct volume_laggard *laggard, struct text *why);

// Either in a coroutine of its own: LUN `lun_id` joins, or takes the place of `leaving_id`, if that
// is not 0; `lun_id` may be 0 then. 0; -EROFS; -EBUSY: this node does so already.
int volume_luns_start(struct volume *volume, uint64_t lun_id, uint64_t leaving_id);

// What this node does ends soon, if it is no LUN's joining; if it does nothing the superblock
// forgets a LUN that was named and holds nothing. 0 or an error of volume_change_superblock. Waits.
int volume_luns_cancel(struct volume *volume);

enum { VOLUME_LUNS_WHY_BYTES = 256 };

struct lun_move_progress {
    uint64_t copied_blocks, all_blocks; // of this round
    unsigned round; // from 1: each node that came or went meanwhile means another
    bool must_stop; // set by whoever wants it to end
};

struct volume_luns_status {
    bool is_adding;
    uint64_t lun_id;                        // that is being added, or was last; 0: none
    uint64_t leaving_id;                    // whose place it takes; 0: it joins
    struct lun_move_progress progress;      // of that
    int result;                             // of that one
    bool is_free;                           // it was not added, and is nobody's any more
    char node_name[FORMAT_NODE_NAME_BYTES]; // of the laggard, if there was one
    char why[VOLUME_LUNS_WHY_BYTES];
};
void volume_luns_status_get(const struct volume_luns *luns, struct volume_luns_status *status);
