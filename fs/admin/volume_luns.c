// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/volume_luns_private.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/block_device.h"
#include "base/block/write_log.h"
#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/admin/lun_copier.h"
#include "fs/files/inode_table.h"
#include "fs/files/reaper.h"
#include "fs/format/format_change.h"
#include "fs/format/format_find.h"
#include "fs/format/lun_table_store.h"

static const uint64_t retry_ns = UINT64_C(2000000000); // for a LUN that is not to be seen yet

// --- one LUN -----------------------------------------------------------------------------------

// The file that had the room may be on the orphan list of a slot that nobody looks at.
static void end_move(struct volume *volume)
{
    const struct lun_table *table = volume->move_table;
    volume->move = (struct lun_move_range){0};
    if (volume->writes != NULL)
        write_log_end(volume->writes);
    if (table != NULL && volume->luns != NULL && !volume->luns->is_closing)
        reaper_add(inode_table_reaper(volume), table->room_inode, table->room_generation);
    free(volume->move_table);
    volume->move_table = NULL;
}

// What is written to an indirect LUN may land on the one that leaves.
static void note_writes(struct volume *volume)
{
    uint64_t first = volume->move.span_first, end = volume->move.span_end;
    for (unsigned i = 0; i < LUN_COUNT_MAX; i++) {
        const struct lun_table *table = volume->lun_tables.of[i];
        if (table != NULL && table->first_block < first)
            first = table->first_block;
        if (table != NULL && table->first_block + table->block_count > end)
            end = table->first_block + table->block_count;
    }
    write_log_begin(volume->writes, first * BLOCK_BYTES, end * BLOCK_BYTES);
}

static int check_room(const struct volume *volume, const struct lun_move_range *move,
                      struct text *why)
{
    uint64_t needed = move->end_block - move->first_block;
    uint64_t size = volume->device->size_bytes / BLOCK_BYTES;
    if (size >= move->target_block + needed)
        return 0;
    text_add(why, "the new LUN is too small: it can hold ");
    text_add_size(why, (size - move->target_block) * BLOCK_BYTES);
    text_add(why, ", but ");
    text_add_size(why, needed * BLOCK_BYTES);
    text_add(why, " must be copied to it");
    return -ENOSPC;
}

// If another LUN's data moves to this one: what is written there is noted before any beat tells of
// this one. -ENOSPC, and nothing is copied, if this node sees too little of it.
static int begin_move(struct volume *volume, const struct geometry *geometry, uint32_t number,
                      struct text *why)
{
    if (geometry->moving_lun == 0 || number <= geometry_used_lun_count(geometry))
        return 0;
    const struct geometry_lun *target = &geometry->further_luns[number - 1];
    if (volume->writes == NULL || volume->lun_copier == NULL) {
        volume->lost_lun_id = target->id;
        return 0;
    }
    uint32_t lun = geometry->moving_lun - 1u;
    bool is_striped = geometry->moving_lun < geometry->stripe_lun_count;
    uint64_t first = geometry->further_luns[lun].start_block;
    const struct lun_move_range move = {
        .first_block = first,
        .end_block = geometry_lun_end(geometry, lun),
        .span_first = is_striped ? geometry_head_blocks(geometry) : first,
        .span_end = geometry_lun_end(geometry, is_striped ? geometry->stripe_lun_count - 2 : lun),
        .target_block = target->start_block,
        .target_id = target->id,
    };
    int result = check_room(volume, &move, why);
    if (result != 0)
        return result;
    volume->move = move;
    note_writes(volume);
    if (volume->inodes != NULL)
        inode_table_drain_routes(volume->inodes);
    lun_copier_start(volume->lun_copier);
    return 0;
}

static struct lun_table_store table_store(const struct volume *volume,
                                          const struct geometry *geometry)
{
    return (struct lun_table_store){.device = volume->lun_access->device,
                                    .scheduler = volume->scheduler,
                                    .geometry = geometry,
                                    .context = volume->lun_access,
                                    .found = volume->lun_access->set_table};
}

// Tables that are in force are read when all LUNs are there.
static int add_indirect(struct volume *volume, const struct geometry *geometry, uint32_t number,
                        struct text *why)
{
    struct lun_access *access = volume->lun_access;
    const struct lun_table_store store = table_store(volume, geometry);
    bool is_target = number > geometry_used_lun_count(geometry);
    if (is_target && volume->geometry.block_count != geometry->block_count) { // rule 42
        text_add(why, "this node does not use the previously added LUN yet");
        return -EAGAIN;
    }
    int result = is_target ? lun_table_read(&store, number, &volume->move_table, why) : 0;
    if (result != 0)
        return result;
    access->add_indirect(access, geometry, number);
    if (is_target)
        access->set_table(access, number, volume->move_table);
    return 0;
}

static int add(struct volume *volume, const struct geometry *geometry, uint32_t number, bool is_new,
               struct text *why)
{
    struct lun_access *access = volume->lun_access;
    bool is_indirect = geometry_lun_is_indirect(geometry, number - 1);
    if (access == NULL || (is_indirect && access->add_indirect == NULL))
        return -ERROR_LUN_MISSING;
    return is_indirect ? add_indirect(volume, geometry, number, why)
                       : access->add(access, geometry, number, is_new, why);
}

int volume_luns_open_one(struct volume *volume, const struct geometry *geometry, bool is_new,
                         struct text *why)
{
    uint32_t number = volume->lun_count + 1;
    int result = add(volume, geometry, number, is_new, why);
    if (result != 0)
        return result;
    block_device_measure(volume->device);
    block_device_measure(volume->recovery_device);
    result = begin_move(volume, geometry, number, why);
    volume->lun_ids[volume->lun_count++] = geometry->further_luns[number - 1].id;
    if (is_new || result == 0)
        return result;
    // The node that leads the move sees enough of it, and learns from the beats that this one
    // fails.
    volume->lost_lun_id = volume->lun_ids[number - 1];
    log_line(volume->log, LOG_LEVEL_WARNING, 0, "%s: on this host, %s", volume->device->name,
             why->bytes);
    return 0;
}

// Lanes read from a LUN that has left until they have all been out once.
static void drop(struct volume *volume)
{
    if (volume->had_last_lun && volume->inodes != NULL)
        inode_table_drain(volume->inodes);
    volume->had_last_lun = false;
    end_move(volume);
    if (volume->lun_copier != NULL)
        lun_copier_wait(volume->lun_copier);
    uint32_t number = volume->lun_count--;
    volume->lun_access->drop(volume->lun_access, number);
}

// How many of the LUNs that this node has are those of the superblock. Those that hold something
// are, whatever an old copy says.
static uint32_t known_count(const struct volume *volume, const struct geometry *geometry)
{
    uint32_t known = 0, used = geometry_used_lun_count(&volume->geometry);
    while (known < volume->lun_count && known < geometry->further_lun_count &&
           volume->lun_ids[known] == geometry->further_luns[known].id)
        known++;
    return known < used && used <= volume->lun_count ? used : known;
}

// The data of LUN `i` stands on the last one now, and on the old one as well: nobody has written
// since.
static void exchange(struct volume *volume, uint32_t i)
{
    uint32_t last = volume->lun_count - 1;
    uint64_t id = volume->lun_ids[i];
    volume->lun_access->exchange(volume->lun_access, i + 1);
    volume->lun_ids[i] = volume->lun_ids[last];
    volume->lun_ids[last] = id;
    volume->had_last_lun = true;
    if (volume->move_table != NULL)
        volume->lun_tables.of[i + 1] = lun_table_copy(volume->move_table);
    end_move(volume);
}

static void exchange_moved(struct volume *volume, const struct geometry *geometry)
{
    uint32_t used = geometry_used_lun_count(geometry);
    for (uint32_t i = 0; i < used && i + 1 < volume->lun_count; i++) {
        uint64_t id = geometry->further_luns[i].id;
        if (volume->lun_ids[i] != id && volume->lun_ids[volume->lun_count - 1] == id)
            exchange(volume, i);
    }
}

static bool has_used(const struct volume *volume, const struct geometry *geometry)
{
    uint32_t used = geometry_used_lun_count(geometry);
    bool result = true;
    for (uint32_t i = 0; i < used && i < volume->lun_count; i++)
        result = result && volume->lun_ids[i] == geometry->further_luns[i].id;
    return result;
}

// Whoever is about to mount may have opened a LUN that has left meanwhile. Nobody exchanges one
// before all that have mounted know the new one.
static int forget_left(struct volume *volume, const struct geometry *geometry)
{
    if (volume->lun_epoch == geometry->lun_epoch || has_used(volume, geometry))
        return 0;
    if (volume->locks != NULL) {
        volume_fail(volume, -ERROR_LUN_MISSING, "a LUN was removed from the volume");
        return -ERROR_LUN_MISSING;
    }
    while (volume->lun_count > 0)
        drop(volume);
    lun_tables_deinit(&volume->lun_tables);
    return 0;
}

int volume_luns_follow(struct volume *volume, const struct geometry *geometry, uint32_t wanted,
                       struct text *why)
{
    exchange_moved(volume, geometry);
    int result = forget_left(volume, geometry);
    while (result == 0 && volume->lun_count > known_count(volume, geometry))
        drop(volume);
    while (volume->lun_count < wanted && result == 0)
        result = volume_luns_open_one(volume, geometry, false, why);
    if (volume->lun_count >= geometry_used_lun_count(geometry) && has_used(volume, geometry))
        volume->lun_epoch = geometry->lun_epoch;
    return result;
}

int volume_luns_open(struct volume *volume, const struct geometry *geometry)
{
    TEXT(why, 512);
    int result = volume_luns_follow(volume, geometry, geometry_used_lun_count(geometry), &why);
    if (result == 0 && geometry->block_count > volume->device->size_bytes / BLOCK_BYTES)
        result = -ERROR_VOLUME_SHRUNK;
    if (result == 0 && geometry->indirect_luns != 0) {
        const struct lun_table_store store = table_store(volume, geometry);
        result = lun_tables_read(&store, &volume->lun_tables, &why);
    }
    if (result != 0)
        log_error(volume->log, error_is_check(result) ? -result : 0, "%s: %s", volume->device->name,
                  why.length > 0 ? why.bytes : error_text(result));
    return result;
}

// --- following the superblock ------------------------------------------------------------------

static void tell(struct volume_luns *luns, const struct geometry *geometry, const struct text *why)
{
    uint64_t id = geometry->further_luns[luns->volume->lun_count].id;
    if (luns->told_id != id)
        log_line(luns->volume->log, LOG_LEVEL_WARNING, ERROR_LUN_MISSING,
                 "%s: this host cannot use a LUN that is being added to the volume: %s",
                 luns->volume->device->name, why->bytes);
    luns->told_id = id;
}

// Of LUNs that hold nothing yet; the others come with the volume's size.
static void adopt_names(struct geometry *geometry, const struct geometry *now)
{
    geometry->further_lun_count = now->further_lun_count;
    memcpy(geometry->further_luns, now->further_luns, sizeof(geometry->further_luns));
    geometry->indirect_luns = now->indirect_luns;
    geometry->moving_lun = now->moving_lun;
    geometry->lun_epoch = now->lun_epoch;
}

// Also while this node is suspended: others may wait for it to know (lun_move_agree).
static int look_once(struct volume_luns *luns)
{
    struct volume *volume = luns->volume;
    struct format_superblock_finding found;
    TEXT(why, 512);
    luns->must_look = false;
    int result = format_superblock_find(volume->recovery_device, volume->scheduler, &found);
    const struct geometry *now = &found.places[found.chosen < 0 ? 0 : found.chosen].geometry;
    if (result != 0 || memcmp(now->format_id, volume->geometry.format_id, 16) != 0)
        return result;
    // A copy may tell of an end of the move that never came: its writer has died.
    if (volume->move.end_block != 0 && found.places[0].verified == -EIO)
        return -EIO;
    if (now->block_count == volume->geometry.block_count)
        adopt_names(&volume->geometry, now);
    result = volume_luns_follow(volume, now, now->further_lun_count, &why);
    if (result != 0 && volume->failure == 0)
        tell(luns, now, &why);
    return result;
}

void volume_luns_finish(struct volume_luns *luns)
{
    luns->is_working = false;
    wait_queue_wake_all(luns->volume->scheduler, &luns->idle);
}

static void look(void *argument)
{
    struct volume_luns *luns = argument;
    struct environment *environment = luns->volume->environment;
    int result = 0;
    while (luns->must_look && !luns->is_stopped)
        result = look_once(luns);
    if (result != 0 && !luns->is_stopped && volume_check(luns->volume) == 0)
        environment_timer_arm(environment, &luns->timer,
                              environment_boot_ns(environment) + retry_ns);
    volume_luns_finish(luns);
}

static void start(struct volume_luns *luns)
{
    if (luns->is_working || luns->is_stopped || !luns->must_look)
        return;
    luns->is_working = true;
    environment_timer_disarm(luns->volume->environment, &luns->timer);
    coroutine_start(luns->volume->scheduler, "LUN scan", look, luns);
}

void volume_luns_look(struct volume_luns *luns)
{
    luns->must_look = true;
    start(luns);
}

static void fire(struct environment_timer *timer)
{
    volume_luns_look((struct volume_luns *)timer);
}

// --- life --------------------------------------------------------------------------------------

struct volume_luns *volume_luns_new(struct volume *volume)
{
    struct volume_luns *luns = memory_new(sizeof(*luns));
    luns->volume = volume;
    luns->timer.fire = fire;
    wait_queue_init(&luns->idle);
    return luns;
}

void volume_luns_stop_changes(struct volume_luns *luns)
{
    luns->is_closing = true;
    luns->last.progress.must_stop = true;
    while (luns->is_adding || luns->last.is_adding)
        wait_queue_wait(luns->volume->scheduler, &luns->idle);
}

void volume_luns_stop(struct volume_luns *luns)
{
    luns->is_stopped = true;
    environment_timer_disarm(luns->volume->environment, &luns->timer);
    while (luns->is_working)
        wait_queue_wait(luns->volume->scheduler, &luns->idle);
}

void volume_luns_free(struct volume_luns *luns)
{
    CHECK(luns->is_stopped && !luns->is_working && !luns->is_adding);
    free(luns);
}
