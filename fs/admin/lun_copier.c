// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/lun_copier.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/block_device.h"
#include "base/block/medium.h"
#include "base/block/write_log.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/admin/volume_luns.h"
#include "fs/format/format_find.h"
#include "fs/locks/freeze.h"
#include "fs/volume/volume.h"

static const uint64_t look_again_ns = UINT64_C(50000000);
static const uint64_t told_ns = UINT64_C(1000000000); // so long after it a beat tells of a change
enum { PIECE_BLOCKS = WRITE_LOG_PIECE_BYTES / BLOCK_BYTES };

struct lun_copier {
    struct volume *volume;
    bool is_running, is_watching, is_stopped;
    unsigned copy_count; // under way
    uint64_t failed_ns;  // 0: nothing has failed
    struct wait_queue idle;
};

// --- a piece -----------------------------------------------------------------------------------

struct piece {
    struct volume *volume;
    struct lun_move_range move; // as it was when the copy began
    uint64_t block, count, target;
};

static bool is_over(const struct piece *piece)
{
    return memcmp(&piece->volume->move, &piece->move, sizeof(piece->move)) != 0;
}

// Of the piece where it stands, or where it is copied to; without the move that is no place of the
// volume's, and nothing is done.
static int transfer(const struct piece *piece, bool is_write, bool is_there, uint8_t *buffer)
{
    struct volume *volume = piece->volume;
    uint64_t block = is_there ? piece->target : piece->block;
    uint64_t offset = block * BLOCK_BYTES, length = piece->count * BLOCK_BYTES;
    if (is_over(piece))
        return -ESTALE;
    return is_write ? block_device_write(volume->device, volume->scheduler, offset, buffer, length)
                    : block_device_read(volume->device, volume->scheduler, offset, buffer, length);
}

// `there` holds what stands on the other LUN.
static int write_other(const struct piece *piece, uint8_t *here, uint8_t *there)
{
    int result = transfer(piece, true, true, here);
    if (result != 0 || SABOTAGE(lun_copy_unchecked))
        return result;
    result = transfer(piece, false, false, there);
    if (result == 0 && memcmp(here, there, piece->count * BLOCK_BYTES) != 0)
        write_log_note(piece->volume->writes, piece->block * BLOCK_BYTES,
                       piece->count * BLOCK_BYTES);
    return result;
}

static int copy_piece(const struct piece *piece)
{
    uint8_t *here = block_buffer_new(piece->count * BLOCK_BYTES);
    uint8_t *there = block_buffer_new(piece->count * BLOCK_BYTES);
    int result = transfer(piece, false, false, here);
    if (result == 0) {
        result = transfer(piece, false, true, there);
        // The copy repairs a lost sector of the other LUN.
        if (medium_is_suspected(result) ||
            (result == 0 && memcmp(here, there, piece->count * BLOCK_BYTES) != 0))
            result = write_other(piece, here, there);
    }
    free(here);
    free(there);
    return result;
}

// The room of an indirect LUN is free space again when the superblock has forgotten it, which this
// node may not have heard yet. That happens on a frozen volume only, so what is read here stays
// true until the copy has landed (rule 45).
static int check_named(const struct piece *piece)
{
    struct geometry now;
    if (SABOTAGE(lun_room_unchecked))
        return 0;
    int result =
        format_superblock_read_first(piece->volume->device, piece->volume->scheduler, &now);
    return result == 0 && geometry_indirect_target(&now) != piece->move.target_id ? -ESTALE
                                                                                  : result;
}

// Cuts the piece where either side has a seam.
static int copy_if_wanted(struct piece *piece)
{
    piece->target = lun_copier_target(piece->volume, piece->block, &piece->count);
    if (piece->target == 0)
        return 0;
    int result = piece->volume->move_table != NULL ? check_named(piece) : 0;
    return result != 0 ? result : copy_piece(piece);
}

uint64_t lun_copier_target(const struct volume *volume, uint64_t block, uint64_t *count)
{
    const struct lun_move_range *move = &volume->move;
    const struct stripes stripes = geometry_stripes(&volume->geometry);
    uint64_t run = *count * BLOCK_BYTES;
    block = stripes_to_linear(&stripes, block * BLOCK_BYTES, &run) / BLOCK_BYTES;
    *count = run / BLOCK_BYTES;
    if (!lun_range_has(move->first_block, move->end_block - move->first_block, block, count))
        return 0;
    block -= move->first_block;
    bool is_hole =
        volume->move_table != NULL && lun_table_find(volume->move_table, block, count) == 0;
    return is_hole ? 0 : move->target_block + block;
}

static void fail(struct lun_copier *copier, int error)
{
    struct volume *volume = copier->volume;
    if (copier->failed_ns != 0 || volume_check(volume) != 0)
        return;
    copier->failed_ns = environment_boot_ns(volume->environment);
    volume->lost_lun_id = volume->lun_count > 0 ? volume->lun_ids[volume->lun_count - 1] : 0;
    log_line(volume->log, LOG_LEVEL_WARNING, error_is_check(error) ? -error : 0,
             "%s: cannot copy new writes from the LUN that is being removed: %s: the LUN stays in "
             "the volume",
             volume->device->name, error_text(error));
}

int lun_copier_copy(struct lun_copier *copier, uint64_t block, uint64_t count)
{
    struct piece piece = {.volume = copier->volume, .move = copier->volume->move, .block = block};
    int result = 0;
    if (piece.move.end_block == 0)
        return -ESTALE;
    copier->copy_count++;
    while (count > 0 && result == 0 && !is_over(&piece)) {
        piece.count = count < PIECE_BLOCKS ? count : PIECE_BLOCKS;
        result = copy_if_wanted(&piece);
        piece.block += piece.count;
        count -= piece.count;
    }
    if (result != 0 && result != -ESTALE && !medium_is_suspected(result))
        fail(copier, result);
    copier->copy_count--;
    wait_queue_wake_all(copier->volume->scheduler, &copier->idle);
    return result;
}

// --- what is noted -----------------------------------------------------------------------------

static bool goes_on(const struct lun_copier *copier)
{
    return copier->volume->move.end_block != 0 && copier->failed_ns == 0 &&
           volume_check(copier->volume) == 0;
}

// What is written to an indirect LUN lands on another one.
static void copy_written(struct lun_copier *copier, uint64_t block, uint64_t end)
{
    for (uint64_t count; block < end && goes_on(copier); block += count) {
        count = end - block;
        uint64_t place = lun_tables_resolve(&copier->volume->lun_tables, block, &count);
        int result = place != 0 ? lun_copier_copy(copier, place, count) : 0;
        if (medium_is_suspected(result))
            fail(copier, result);
    }
}

static void copy_noted(struct lun_copier *copier)
{
    uint64_t offset, length;
    while (goes_on(copier) && write_log_take(copier->volume->writes, &offset, &length))
        copy_written(copier, offset / BLOCK_BYTES, (offset + length) / BLOCK_BYTES);
}

// What a replay has noted on a frozen volume waits for the thaw. No exchange is made without it: a
// node has gone, so all is compared once more.
static void run(void *argument)
{
    struct lun_copier *copier = argument;
    while (goes_on(copier) && !copier->is_stopped) {
        if (freeze_lets_write(copier->volume->freeze))
            copy_noted(copier);
        environment_sleep(copier->volume->environment, look_again_ns);
    }
    copier->is_running = false;
    wait_queue_wake_all(copier->volume->scheduler, &copier->idle);
}

// While another node has frozen the volume it may be exchanging the LUNs. Whoever died in the
// middle keeps LOCK_SUPERBLOCK until all know (lun_move_agree): it cannot be what they wait for.
static void watch(void *argument)
{
    struct lun_copier *copier = argument;
    struct volume *volume = copier->volume;
    while (volume->move.end_block != 0 && volume_check(volume) == 0 && !copier->is_stopped) {
        if (!freeze_has_right(volume->freeze))
            volume_luns_look(volume->luns);
        environment_sleep(volume->environment, look_again_ns);
    }
    copier->is_watching = false;
    wait_queue_wake_all(volume->scheduler, &copier->idle);
}

void lun_copier_start(struct lun_copier *copier)
{
    struct scheduler *scheduler = copier->volume->scheduler;
    copier->failed_ns = 0;
    bool runs = copier->is_running, watches = copier->is_watching;
    if (copier->is_stopped)
        return;
    copier->is_running = copier->is_watching = true;
    if (!runs)
        coroutine_start(scheduler, "LUN copy", run, copier);
    if (!watches)
        coroutine_start(scheduler, "LUN removal monitor", watch, copier);
}

bool lun_copier_has_failed(const struct lun_copier *copier)
{
    return copier->failed_ns != 0;
}

// --- before the right to write goes --------------------------------------------------------------

static void wait_until_told(struct lun_copier *copier)
{
    struct volume *volume = copier->volume;
    while (volume_check(volume) == 0 &&
           !gate_has_beaten_since(volume->gate, copier->failed_ns + told_ns))
        environment_sleep(volume->environment, look_again_ns);
}

// Also on a node that leaves: it gives LOCK_FREEZE up before its slot shows that it has gone.
void lun_copier_settle(struct lun_copier *copier)
{
    struct volume *volume = copier->volume;
    if (SABOTAGE(lun_copy_unsettled))
        return;
    if (volume->move.end_block == 0) {
        lun_copier_wait(copier);
        return;
    }
    do {
        copy_noted(copier);
        lun_copier_wait(copier);
    } while (goes_on(copier) && !write_log_is_empty(volume->writes));
    int result = goes_on(copier) ? block_device_flush(volume->device, volume->scheduler) : 0;
    if (result != 0)
        fail(copier, result);
    if (copier->failed_ns != 0)
        wait_until_told(copier);
}

void lun_copier_wait(struct lun_copier *copier)
{
    while (copier->copy_count > 0)
        wait_queue_wait(copier->volume->scheduler, &copier->idle);
}

// --- life --------------------------------------------------------------------------------------

struct lun_copier *lun_copier_new(struct volume *volume)
{
    struct lun_copier *copier = memory_new(sizeof(*copier));
    copier->volume = volume;
    wait_queue_init(&copier->idle);
    return copier;
}

void lun_copier_stop(struct lun_copier *copier)
{
    copier->is_stopped = true;
    while (copier->is_running || copier->is_watching || copier->copy_count > 0)
        wait_queue_wait(copier->volume->scheduler, &copier->idle);
}

void lun_copier_free(struct lun_copier *copier)
{
    free(copier);
}
