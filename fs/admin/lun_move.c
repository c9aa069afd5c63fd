// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/lun_move.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/medium.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/admin/lun_copier.h"
#include "fs/admin/slots.h"
#include "fs/admin/volume_change.h"
#include "fs/allocator/allocator_group.h"
#include "fs/allocator/allocator_usage.h"
#include "fs/format/format_change.h"
#include "fs/format/format_find.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

static const uint64_t look_again_ns = UINT64_C(50000000);
static const uint64_t patience_ns = UINT64_C(12000000000); // with nodes that do not have the LUN
enum { ROUNDS_MAX = 16, PIECE_BLOCKS = 256, STEPS_BEFORE_PAUSE = 1024 };

struct move {
    struct volume *volume;
    uint64_t lun_id, onto_id;
    struct lun_move_progress *progress;
    struct volume_laggard *laggard;
    struct text *why;
    struct slot_survey *then, *now; // who was there when this round began, and who is
    uint32_t epoch;                 // of the exchange
};

static int must_stop(const struct move *move)
{
    int result = volume_check(move->volume);
    return result == 0 && move->progress->must_stop ? -ECANCELED : result;
}

// --- who is there ------------------------------------------------------------------------------

static int survey(struct volume *volume, struct slot_survey *survey)
{
    uint64_t block;
    int result = slot_survey_read(survey, volume->recovery_device, volume->scheduler,
                                  &volume->geometry, &block);
    return result != 0 ? result : slot_survey_check_members(survey, volume);
}

// -EAGAIN: somebody's last LUN is another one; -EINPROGRESS: of somebody who joins.
static int all_have(const struct slot_survey *survey, uint64_t lun_id,
                    struct volume_laggard *laggard)
{
    for (uint32_t i = 0; i < survey->slot_count; i++) {
        const struct heartbeat_content *heartbeat = &survey->slots[i].heartbeat;
        if (!survey->slots[i].is_in_use || heartbeat->sight.lun_id == lun_id)
            continue;
        memcpy(laggard->node_name, heartbeat->node_name, sizeof(laggard->node_name));
        return heartbeat->state == HEARTBEAT_JOINING ? -EINPROGRESS : -EAGAIN;
    }
    return 0;
}

// Who came may have written before it noted what; what a node had noted that went is lost.
static bool are_the_same(const struct slot_survey *then, const struct slot_survey *now)
{
    bool result = then->slot_count == now->slot_count;
    for (uint32_t i = 0; i < now->slot_count && result; i++)
        result = then->slots[i].is_in_use == now->slots[i].is_in_use &&
                 then->slots[i].heartbeat.incarnation == now->slots[i].heartbeat.incarnation;
    return result || SABOTAGE(lun_move_forgets_dead);
}

// Who joins reads the superblock again before anything else; who has stopped reads nothing.
static bool reads(const struct slot_survey *survey, uint32_t slot)
{
    enum heartbeat_state state = survey->slots[slot].heartbeat.state;
    return state == HEARTBEAT_RUNNING || state == HEARTBEAT_SUSPENDED;
}

// Whether those in `slots`, a bit each, read from the LUNs that the volume stands on since the last
// exchange.
static bool all_follow(const struct slot_survey *now, uint32_t epoch, uint64_t slots)
{
    for (uint32_t i = 0; i < now->slot_count; i++) {
        if (reads(now, i) && (slots >> i & 1) != 0 && now->slots[i].heartbeat.sight.epoch != epoch)
            return false;
    }
    return true;
}

static int wait_for_all(struct move *move)
{
    struct environment *environment = move->volume->environment;
    uint64_t until_ns = environment_boot_ns(environment) + patience_ns;
    int result;
    do {
        result = survey(move->volume, move->then);
        if (result == 0)
            result = all_have(move->then, move->onto_id, move->laggard);
        if (result == -EINPROGRESS)
            until_ns = environment_boot_ns(environment) + patience_ns;
        if (result == -EAGAIN || result == -EINPROGRESS)
            environment_sleep(environment, look_again_ns);
    } while ((result == -EAGAIN || result == -EINPROGRESS) && must_stop(move) == 0 &&
             environment_boot_ns(environment) < until_ns);
    return must_stop(move) != 0 ? must_stop(move) : result;
}

// --- all of it ---------------------------------------------------------------------------------

// Nobody has ever written to a group that is not initialised; who does it from now on notes it.
static int has_content(struct volume *volume, uint64_t block, uint64_t *count, bool *has)
{
    uint32_t ag;
    *has = true;
    if (!geometry_ag_of_block(&volume->geometry, block, &ag))
        return 0;
    uint64_t end = geometry_ag_first_block(&volume->geometry, ag) +
                   geometry_ag_block_count(&volume->geometry, ag);
    if (*count > end - block)
        *count = end - block;
    int result = allocator_map_learn(volume, ag, 0);
    *has = result != 0 || allocator_is_known(volume->allocator, ag);
    return result;
}

// A lost block that is in use stops the move: on the other LUN its zeros would pass for data.
static int repair_free_blocks(struct move *move, uint64_t block, uint64_t count)
{
    struct volume *volume = move->volume;
    CLEANUP_FREE void *buffer = block_buffer_new(count * BLOCK_BYTES);
    bool is_lost[PIECE_BLOCKS];
    int result = medium_read(volume->device, volume->scheduler, block, count, buffer, is_lost);
    if (result != -ERROR_BLOCK_UNREADABLE)
        return result;
    for (uint64_t i = 0; i < count; i++) {
        result = is_lost[i] ? allocator_rewrite_free(volume, block + i) : 0;
        if (result == -EBUSY)
            text_add(move->why,
                     "block %llu of the volume is in use and unreadable: find its file with `lunfs "
                     "scrub --data`, rewrite or delete that, and try again; if none is listed, it "
                     "may be in a thick disk, which `lunfs allocate --zeroed` rewrites",
                     (unsigned long long)(block + i));
        if (result != 0)
            return result == -EBUSY ? -ERROR_BLOCK_UNREADABLE : result;
    }
    return 0;
}

static int copy_some(struct move *move, uint64_t block, uint64_t *count)
{
    struct volume *volume = move->volume;
    bool has;
    if (volume->move.target_id != move->onto_id)
        return -ESTALE;
    if (lun_copier_target(volume, block, count) == 0)
        return 0;
    int result = has_content(volume, block, count, &has);
    if (result != 0 || !has)
        return result;
    if (*count > PIECE_BLOCKS)
        *count = PIECE_BLOCKS;
    result = freeze_enter(volume->freeze);
    if (result != 0)
        return result;
    result = lun_copier_copy(volume->lun_copier, block, *count);
    if (medium_is_suspected(result) && (result = repair_free_blocks(move, block, *count)) == 0)
        result = lun_copier_copy(volume->lun_copier, block, *count);
    freeze_leave(volume->freeze);
    return result;
}

static int copy_all(struct move *move)
{
    const struct lun_move_range range = move->volume->move;
    uint64_t block = range.span_first, steps = 0;
    int result = range.span_end == 0 ? -ESTALE : 0;
    move->progress->round++;
    move->progress->all_blocks = range.span_end - range.span_first;
    while (block < range.span_end && result == 0) {
        uint64_t count = range.span_end - block;
        result = copy_some(move, block, &count);
        block += count;
        if (++steps % STEPS_BEFORE_PAUSE == 0) // those with nothing to copy do not wait
            coroutine_pause(move->volume->scheduler);
        move->progress->copied_blocks = block - range.span_first;
        if (result == 0)
            result = must_stop(move);
    }
    return result;
}

// --- the exchange ------------------------------------------------------------------------------

struct exchange_change {
    struct volume_change change; // first
    struct move *move;
};

static int set_exchanged(struct volume_change *change, struct volume *volume,
                         struct geometry *geometry)
{
    struct move *move = ((struct exchange_change *)change)->move;
    uint32_t moving = geometry->moving_lun, last = geometry->further_lun_count;
    (void)volume;
    if (moving == 0 || geometry->further_luns[moving - 1].id != move->lun_id ||
        geometry->further_luns[last - 1].id != move->onto_id)
        return -ESTALE; // somebody has taken it back
    geometry_exchange_lun(geometry);
    move->epoch = geometry->lun_epoch;
    return 0;
}

// With the volume frozen: nothing is noted anywhere, unless somebody came, went or failed. -EINTR:
// once more.
static int check_copied(struct move *move)
{
    int result = survey(move->volume, move->now);
    if (result == 0 && !are_the_same(move->then, move->now))
        result = -EINTR;
    if (result == 0 && lun_copier_has_failed(move->volume->lun_copier))
        result = -EIO;
    return result != 0 ? result : all_have(move->now, move->onto_id, move->laggard);
}

// Whoever does not know yet reads from the old LUN, where nothing that comes now will be. This node
// does not thaw before all do, whatever else it is told; if it dies, lun_move_agree sees to it.
static void wait_until_known(struct move *move)
{
    struct volume *volume = move->volume;
    while (volume_check(volume) == 0 && !SABOTAGE(lun_move_thaws_early) &&
           (survey(volume, move->now) != 0 || !all_follow(move->now, move->epoch, UINT64_MAX)))
        environment_sleep(volume->environment, look_again_ns);
}

// What may say so has written nothing; any other write that failed may have been done all the same.
// So nobody may go on before it is read again, which is what others do when this node has ended.
static int write_exchange(struct move *move)
{
    struct exchange_change change = {.change.run = set_exchanged, .move = move};
    int result = volume_change_frozen(move->volume, &change.change);
    if (result != 0 && result != -ESTALE && result != -ERROR_VOLUME_NEEDS_FSCK)
        volume_fail(move->volume, result, "replacing a LUN");
    return result;
}

static int exchange_frozen(struct move *move, struct cluster_lock *superblock)
{
    struct volume *volume = move->volume;
    int result = freeze_hold(volume->freeze);
    if (result == 0) {
        result = check_copied(move);
        if (result == 0)
            result = write_exchange(move);
        cluster_lock_release(superblock, LOCK_EXCLUSIVE);
        if (result == 0)
            wait_until_known(move);
        freeze_let_go(volume->freeze);
        return result;
    }
    cluster_lock_release(superblock, LOCK_EXCLUSIVE);
    return result;
}

// Freezes of others come first.
static int exchange(struct move *move)
{
    struct volume *volume = move->volume;
    struct cluster_lock *lock = cluster_lock_get(volume->locks, lock_name_superblock());
    int result;
    do {
        result = cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0);
        if (result == 0)
            result = exchange_frozen(move, lock);
        if (result == -ECANCELED) // a freeze, and somebody wanted its end
            result = -EBUSY;
        if (result == -EBUSY)
            environment_sleep(volume->environment, look_again_ns);
    } while (result == -EBUSY && must_stop(move) == 0);
    cluster_lock_put(lock);
    return result == -EBUSY ? must_stop(move) : result;
}

// --- all in all --------------------------------------------------------------------------------

static int run(struct move *move)
{
    int result = -EINTR;
    while (result == -EINTR && move->progress->round < ROUNDS_MAX) {
        result = wait_for_all(move);
        if (result == 0)
            result = copy_all(move);
        if (result == 0)
            result = exchange(move);
    }
    if (result == -EINTR)
        text_add(move->why,
                 "cluster membership changed during every attempt: try again when it is stable");
    if (result == -ESTALE)
        text_add(move->why, "the removal was cancelled");
    return result;
}

int lun_move(struct volume *volume, uint64_t lun_id, uint64_t onto_id,
             struct lun_move_progress *progress, struct volume_laggard *laggard, struct text *why)
{
    struct move move = {.volume = volume,
                        .lun_id = lun_id,
                        .onto_id = onto_id,
                        .progress = progress,
                        .laggard = laggard,
                        .why = why};
    move.then = memory_new(sizeof(*move.then));
    move.now = memory_new(sizeof(*move.now));
    int result = run(&move);
    free(move.then);
    free(move.now);
    return result;
}

// A key that a node has on it is taken away by its label, which whoever asked for this wipes.
void lun_move_wait_until_closed(struct volume *volume, uint64_t lun_id)
{
    struct slot_survey *now = memory_new(sizeof(*now));
    uint64_t until_ns = environment_boot_ns(volume->environment) + patience_ns;
    bool is_open = true;
    while (is_open && volume_check(volume) == 0 &&
           environment_boot_ns(volume->environment) < until_ns) {
        environment_sleep(volume->environment, look_again_ns);
        is_open = survey(volume, now) != 0;
        for (uint32_t i = 0; i < now->slot_count; i++)
            is_open = is_open || (reads(now, i) && now->slots[i].heartbeat.sight.lun_id == lun_id);
    }
    free(now);
}

// --- when the leader died ----------------------------------------------------------------------

// A joiner has the LUNs that the superblock named before its first beat, and nothing follows the
// superblock for it yet. It may be the one to recover others all the same:
//
//   n3  opens X ───────────────────────────────► beats, joins ─► replays n1's journal: on to X
//   n1          Y takes X's place ─ works ─ dies
static int read_epoch(struct volume *volume, uint32_t *epoch)
{
    struct format_superblock_finding found;
    int result = format_superblock_find(volume->recovery_device, volume->scheduler, &found);
    if (result != 0)
        return result;
    const struct geometry *now = &found.places[found.chosen].geometry;
    if (now->moving_lun != 0 && found.places[0].verified == -EIO)
        return -EIO; // the exchange may stand in the first one alone
    *epoch = now->lun_epoch;
    if (volume->luns != NULL ||
        (*epoch == volume->lun_epoch && geometry_used_lun_count(now) <= volume->lun_count))
        return 0;
    volume_fail(volume, -ERROR_LUN_MISSING,
                "the volume's LUNs changed during the mount; mount it again");
    return -ERROR_LUN_MISSING;
}

int lun_move_check_joiner(struct volume *volume)
{
    uint32_t epoch;
    return SABOTAGE(lun_move_joiner_replays) ? 0 : read_epoch(volume, &epoch);
}

// -EAGAIN: not yet. Who is no member has given its right to write up before the exchange, and gets
// no lock any more.
static int look_at_members(struct volume *volume, struct slot_survey *now)
{
    uint32_t epoch = 0;
    int result = read_epoch(volume, &epoch);
    if (result != 0 || epoch == 0)
        return result;
    result = survey(volume, now);
    if (result != 0 || (volume->lun_epoch == epoch && all_follow(now, epoch, volume->member_slots)))
        return result;
    return volume_check(volume) != 0 ? volume_check(volume) : -EAGAIN;
}

int lun_move_agree(struct volume *volume)
{
    int result;
    if (volume->luns == NULL ? SABOTAGE(lun_move_joiner_replays) : SABOTAGE(lun_move_unrecovered))
        return 0;
    struct slot_survey *now = memory_new(sizeof(*now));
    while ((result = look_at_members(volume, now)) == -EAGAIN) {
        if (volume->luns != NULL)
            volume_luns_look(volume->luns);
        environment_sleep(volume->environment, look_again_ns);
    }
    free(now);
    return result;
}
