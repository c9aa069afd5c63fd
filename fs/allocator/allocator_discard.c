// SPDX-License-Identifier: Apache-2.0
#include "fs/allocator/allocator_discard.h"

#include <errno.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator_group.h"
#include "fs/format/spread_copies.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

enum {
    UNIT_BLOCKS = 256,        // 1 MiB: small pieces are looked at together with what is around them
    PIECE_BLOCKS_MIN = 16,    // 64 KiB: less is not worth a request
    PIECE_BLOCKS_MAX = 65536, // 256 MiB: how long somebody who wants the space may wait
    NOTES_MAX = 1 << 16,      // the rest is for a trim
};

static const uint64_t begin_after_ns = 200000000; // what is freed together is discarded together
static const uint64_t rest_min_ns = 2000000, rest_max_ns = 1000000000;
static const uint64_t rest_busy_ns = 20000000; // ... when it was not possible now

// Units [first, last] of the volume in which something of a group was freed.
struct note {
    RB_ENTRY(note) by_unit;
    uint64_t first, last;
    uint32_t group;
};
RB_HEAD(notes, note);

struct discarder {
    struct allocator *allocator;
    struct notes notes;
    uint32_t note_count;
    bool is_working, is_stopped;
    bool has_piece;        // somebody is at work on one: there is one at a time
    bool is_in_flight;     // ... it is on its way to the LUN
    uint32_t group;        // its group
    uint64_t owed_rest_ns; // of a trim, for pieces that were too quick for a rest of their own
    struct trim_status trim;
    uint32_t trim_end; // the first group that is left out
    bool trim_stops;
    bool trim_was_refused; // by a LUN that takes no discards
};

static int compare(const struct note *a, const struct note *b)
{
    if (a->group != b->group)
        return a->group < b->group ? -1 : 1;
    if (a->first <= b->last + 1 && b->first <= a->last + 1)
        return 0; // they touch
    return a->first < b->first ? -1 : 1;
}

#define LOCAL static __attribute__((unused))
RB_PROTOTYPE_INTERNAL(notes, note, by_unit, compare, LOCAL);
RB_GENERATE_INTERNAL(notes, note, by_unit, compare, LOCAL)
#undef LOCAL

static struct volume *volume_of(const struct discarder *discarder)
{
    return discarder->allocator->volume;
}

// --- notes -----------------------------------------------------------------------------------

static void drop(struct discarder *discarder, struct note *note)
{
    RB_REMOVE(notes, &discarder->notes, note);
    discarder->note_count--;
    free(note);
}

static void forget_group(struct discarder *discarder, uint32_t group)
{
    struct note *note, *next;
    struct note from = {.group = group};
    for (note = RB_NFIND(notes, &discarder->notes, &from); note != NULL && note->group == group;
         note = next) {
        next = RB_NEXT(notes, &discarder->notes, note);
        drop(discarder, note);
    }
}

static void work(void *argument);

static void begin(struct discarder *discarder)
{
    if (discarder->is_working || discarder->is_stopped)
        return;
    discarder->is_working = true;
    coroutine_start(volume_of(discarder)->scheduler, "discard", work, discarder);
}

void discarder_note(struct discarder *discarder, uint32_t group, uint64_t block, uint64_t count)
{
    struct note *known, *note;
    if (!volume_of(discarder)->options.discards)
        return;
    note = memory_new(sizeof(*note));
    note->first = block / UNIT_BLOCKS;
    note->last = (block + count - 1) / UNIT_BLOCKS;
    note->group = group;
    while ((known = RB_FIND(notes, &discarder->notes, note)) != NULL) {
        note->first = known->first < note->first ? known->first : note->first;
        note->last = known->last > note->last ? known->last : note->last;
        drop(discarder, known);
    }
    if (discarder->note_count == NOTES_MAX) {
        free(note);
        return;
    }
    RB_INSERT(notes, &discarder->notes, note);
    discarder->note_count++;
    begin(discarder);
}

// --- a piece ---------------------------------------------------------------------------------

struct piece {
    uint32_t group;
    uint64_t from, end; // where it may lie
    struct block_run run;
    struct allocator_busy *busy;
};

static int next_free(struct allocator_group *group, uint64_t from, struct block_run *run)
{
    struct free_extent extent;
    if (!SABOTAGE(discard_uncommitted))
        return allocator_group_next_free(group, from, run);
    int result = free_extents_find(&group->extents, from, &extent);
    if (result != 0)
        return result;
    run->start_block = extent.start_block > from ? extent.start_block : from;
    run->block_count = extent.start_block + extent.block_count - run->start_block;
    return 0;
}

// The first piece that is worth it; `from` moves behind it. -ENOENT: there is none. The lock is
// held. Waits.
static int find(struct allocator_group *group, struct piece *piece)
{
    while (piece->from < piece->end) {
        int result = next_free(group, piece->from, &piece->run);
        if (result != 0)
            return result;
        if (piece->run.start_block >= piece->end)
            break;
        uint64_t left = piece->end - piece->run.start_block;
        if (piece->run.block_count > left)
            piece->run.block_count = left;
        if (piece->run.block_count > PIECE_BLOCKS_MAX)
            piece->run.block_count = PIECE_BLOCKS_MAX;
        piece->from = piece->run.start_block + piece->run.block_count;
        if (piece->run.block_count >= PIECE_BLOCKS_MIN)
            return 0;
    }
    piece->from = piece->end;
    return -ENOENT;
}

static int find_locked(struct allocator *allocator, struct cluster_lock *lock, struct piece *piece)
{
    struct allocator_group *group;
    int result = allocator_group_load(allocator, piece->group, lock, &group);
    if (result == 0)
        result = find(group, piece);
    if (result == 0 && !SABOTAGE(discard_reused) && !SABOTAGE(discard_uncommitted))
        piece->busy = allocator_busy_hold(group, piece->run.start_block, piece->run.block_count);
    return result;
}

static int discard(struct volume *volume, const struct block_run *run)
{
    return block_device_unmap(volume->device, volume->scheduler, run->start_block * BLOCK_BYTES,
                              run->block_count * BLOCK_BYTES);
}

// With LOCK_FREEZE shared. -ENOENT: nothing is left in the range; -EAGAIN: the group is in use
// here, or was given up; errors of reading and of the LUN. `flags` of the wait for the lock.
static int discard_piece(struct discarder *discarder, struct piece *piece, unsigned flags)
{
    struct volume *volume = volume_of(discarder);
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_ag(piece->group));
    int result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, flags);
    if (result == 0) {
        result = find_locked(discarder->allocator, lock, piece);
        discarder->is_in_flight = result == 0;
        discarder->group = piece->group;
        cluster_lock_release(lock, LOCK_EXCLUSIVE);
    }
    cluster_lock_put(lock);
    if (result != 0)
        return result;
    result = discard(volume, &piece->run);
    if (piece->busy != NULL)
        allocator_busy_let_go(piece->busy);
    piece->busy = NULL;
    discarder->is_in_flight = false;
    wait_queue_wake_all(volume->scheduler, &discarder->allocator->released);
    return result;
}

static int discard_unfrozen(struct discarder *discarder, struct piece *piece,
                            int (*run)(struct discarder *discarder, struct piece *piece,
                                       unsigned flags),
                            unsigned flags)
{
    struct volume *volume = volume_of(discarder);
    if (!freeze_try_enter(volume->freeze))
        return -EAGAIN;
    int result = run(discarder, piece, flags);
    freeze_leave(volume->freeze);
    return result;
}

// Half of the time belongs to others; a frozen volume stays as it is.
static int discard_gently(struct discarder *discarder, struct piece *piece,
                          int (*run)(struct discarder *discarder, struct piece *piece,
                                     unsigned flags),
                          unsigned flags)
{
    struct volume *volume = volume_of(discarder);
    while (discarder->has_piece)
        wait_queue_wait(volume->scheduler, &discarder->allocator->released);
    discarder->has_piece = true;
    uint64_t began_ns = environment_boot_ns(volume->environment);
    int result = discard_unfrozen(discarder, piece, run, flags);
    uint64_t rest_ns = environment_boot_ns(volume->environment) - began_ns;
    if (result == -EAGAIN)
        rest_ns += rest_busy_ns;
    discarder->owed_rest_ns += rest_ns;
    bool is_owed =
        result == 0 && discarder->trim.is_running && discarder->owed_rest_ns < rest_min_ns;
    if (!is_owed)
        discarder->owed_rest_ns = 0;
    rest_ns = rest_ns < rest_min_ns ? rest_min_ns : rest_ns > rest_max_ns ? rest_max_ns : rest_ns;
    if (result != -ENOENT && !is_owed && !discarder->is_stopped)
        environment_sleep(volume->environment, rest_ns);
    discarder->has_piece = false;
    wait_queue_wake_all(volume->scheduler, &discarder->allocator->released);
    return result;
}

// --- what was noted --------------------------------------------------------------------------

// Other LUNs of the volume may take the discards that one refuses.
static bool allows_next_piece(int result)
{
    return result == 0 || result == -EAGAIN || result == -EOPNOTSUPP;
}

// The lock is asked for only where it is here anyway.
static void discard_note(struct discarder *discarder, const struct note *note)
{
    const struct geometry *g = &volume_of(discarder)->geometry;
    uint64_t first = geometry_ag_first_block(g, note->group) + 1;
    uint64_t end = first - 1 + geometry_ag_block_count(g, note->group);
    struct piece piece = {.group = note->group, .from = note->first * UNIT_BLOCKS};
    piece.from = piece.from < first ? first : piece.from;
    piece.end = (note->last + 1) * UNIT_BLOCKS < end ? (note->last + 1) * UNIT_BLOCKS : end;
    int result = 0;
    while (allows_next_piece(result) && !discarder->is_stopped &&
           discarder->allocator->groups[note->group] != NULL)
        result = discard_gently(discarder, &piece, discard_piece, LOCK_TRY);
}

static void work(void *argument)
{
    struct discarder *discarder = argument;
    struct volume *volume = volume_of(discarder);
    struct note *note;
    // A broken rule shows sooner when nothing has become of the space yet.
    if (!SABOTAGE(discard_uncommitted) && !SABOTAGE(discard_reused) &&
        !SABOTAGE(discards_outlive_lock))
        environment_sleep(volume->environment, begin_after_ns);
    while (!discarder->is_stopped && volume_check(volume) == 0 &&
           (note = RB_MIN(notes, &discarder->notes)) != NULL) {
        struct note taken = *note;
        drop(discarder, note);
        discard_note(discarder, &taken);
    }
    discarder->is_working = false;
    wait_queue_wake_all(volume->scheduler, &discarder->allocator->released);
}

void discarder_quiesce(struct volume *volume, struct cluster_lock *lock, enum lock_right keep)
{
    (void)keep; // nobody shares a group
    struct discarder *discarder = volume->allocator->discarder;
    uint32_t group = (uint32_t)cluster_lock_name(lock).id;
    forget_group(discarder, group);
    while (discarder->is_in_flight && discarder->group == group && !SABOTAGE(discards_outlive_lock))
        wait_queue_wait(volume->scheduler, &volume->allocator->released);
}

// --- life ------------------------------------------------------------------------------------

struct discarder *discarder_new(struct allocator *allocator)
{
    struct discarder *discarder = memory_new(sizeof(*discarder));
    discarder->allocator = allocator;
    discarder->trim.ended = -ENODATA;
    RB_INIT(&discarder->notes);
    return discarder;
}

void discarder_stop(struct discarder *discarder)
{
    discarder->is_stopped = true;
    while (discarder->is_working || discarder->trim.is_running)
        wait_queue_wait(volume_of(discarder)->scheduler, &discarder->allocator->released);
}

void discarder_free(struct discarder *discarder)
{
    struct note *note;
    CHECK(!discarder->is_working && !discarder->trim.is_running);
    while ((note = RB_MIN(notes, &discarder->notes)) != NULL)
        drop(discarder, note);
    free(discarder);
}

// --- trim ------------------------------------------------------------------------------------

static bool trim_goes_on(const struct discarder *discarder)
{
    return !discarder->is_stopped && !discarder->trim_stops &&
           volume_check(volume_of(discarder)) == 0;
}

// A group that was never used: its lock is held until the piece is done, so nobody makes it one.
// -ENOENT: somebody has, or nothing is left.
static int discard_unused(struct discarder *discarder, struct piece *piece, unsigned flags)
{
    struct volume *volume = volume_of(discarder);
    struct cluster_lock *lock;
    int result = allocator_map_hold_unused(volume, piece->group, flags, &lock);
    if (result != 0 || lock == NULL)
        return result != 0 ? result : -ENOENT;
    uint64_t left = piece->end - piece->from;
    piece->run = (struct block_run){piece->from, left < PIECE_BLOCKS_MAX ? left : PIECE_BLOCKS_MAX};
    result = left == 0 ? -ENOENT : discard(volume, &piece->run);
    piece->from += piece->run.block_count;
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    return result;
}

static int trim_group(struct discarder *discarder, uint32_t number)
{
    struct volume *volume = volume_of(discarder);
    const struct geometry *g = &volume->geometry;
    struct piece piece = {.group = number, .from = geometry_ag_first_block(g, number) + 1};
    piece.end = piece.from - 1 + geometry_ag_block_count(g, number);
    if (spread_copy_is_place(g, piece.from))
        piece.from++;
    int result = allocator_map_learn(volume, number, 0);
    while (allows_next_piece(result) && trim_goes_on(discarder) &&
           !allocator_is_bad(volume->allocator, number)) {
        bool is_known = allocator_is_known(volume->allocator, number);
        result = discard_gently(discarder, &piece, is_known ? discard_piece : discard_unused, 0);
        if (result == 0)
            discarder->trim.block_count += piece.run.block_count;
        discarder->trim_was_refused |= result == -EOPNOTSUPP;
    }
    return result == -ENOENT || result == -EOPNOTSUPP ? 0 : result;
}

static void trim(void *argument)
{
    struct discarder *discarder = argument;
    struct volume *volume = volume_of(discarder);
    struct trim_status *status = &discarder->trim;
    int result = 0;
    for (; status->group < volume->geometry.ag_count && status->group < discarder->trim_end &&
           result == 0 && trim_goes_on(discarder);
         status->group++)
        result = trim_group(discarder, status->group);
    status->ended = result != 0                   ? result
                    : volume_check(volume) != 0   ? volume_check(volume)
                    : !trim_goes_on(discarder)    ? -ECANCELED
                    : discarder->trim_was_refused ? -EOPNOTSUPP
                                                  : 0;
    status->is_running = false;
    wait_queue_wake_all(volume->scheduler, &discarder->allocator->released);
}

int trim_start(struct volume *volume)
{
    return trim_start_groups(volume, 0, UINT32_MAX);
}

int trim_start_groups(struct volume *volume, uint32_t first, uint32_t end)
{
    struct discarder *discarder = volume->allocator->discarder;
    if (volume->journal == NULL || discarder->is_stopped)
        return -EROFS;
    if (discarder->trim.is_running)
        return -EALREADY;
    discarder->trim = (struct trim_status){.is_running = true, .group = first};
    discarder->trim_end = end;
    discarder->trim_stops = discarder->trim_was_refused = false;
    coroutine_start(volume->scheduler, "trim", trim, discarder);
    return 0;
}

void trim_stop(struct volume *volume)
{
    volume->allocator->discarder->trim_stops = true;
}

void trim_status_get(const struct volume *volume, struct trim_status *status)
{
    *status = volume->allocator->discarder->trim;
    status->group_count = volume->geometry.ag_count;
}
