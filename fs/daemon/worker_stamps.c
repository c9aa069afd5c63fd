// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/worker_stamps.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/block/lun_map.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "base/runtime/errand.h"
#include "fs/format/lun_stamp.h"
#include "fs/locks/freeze.h"
#include "fs/locks/range_locks.h"
#include "fs/volume/gate.h"
#include "fs/volume/volume.h"

enum {
    TURNS_PER_CHECK = 4,
    // A late write of a fenced node can set one counter back for one turn.
    MISMATCHES_MAX = 3,
    // A node that cannot stamp lets another do it, for which a joiner may be waiting.
    BARREN_TURNS_MAX = 6,
    RESTING_TURNS = 20,
    LONG_WAIT_LOOKS = 100,
};
static const uint64_t turn_ns = 500000000, look_ns = 50000000;

struct worker_stamps {
    struct environment_timer timer; // first
    struct volume *volume;
    const struct lun_map *luns;
    struct range_locks *locks;
    struct range_lock_request request;
    int lock_result; // 1: not answered yet
    struct wait_queue moved;
    bool is_stamper, must_realign, is_busy, is_turning;
    unsigned turn, mismatches, barren_turns, resting_turns;
    uint64_t counter_at_open;
    // What the errands work on.
    struct lun_stamp first;
    bool knows_counter; // `first` has the last one that this node wrote
    uint32_t count;
    uint64_t ids[FORMAT_FURTHER_LUNS_MAX], stale_id;
    int descriptors[FORMAT_FURTHER_LUNS_MAX];
};

// --- on a thread of their own --------------------------------------------------------------------

static struct lun_label label_of(const struct worker_stamps *stamps, uint32_t index)
{
    struct lun_label label = stamps->first.label;
    label.lun_id = stamps->ids[index];
    return label;
}

static int read_first(void *argument)
{
    struct worker_stamps *stamps = argument;
    struct lun_stamp found;
    int result = lun_stamp_read(lun_map_first(stamps->luns), stamps->first.label.format_id, &found);
    if (result == 0)
        stamps->first = found;
    return result;
}

static int compare_all(void *argument)
{
    struct worker_stamps *stamps = argument;
    int result = 0;
    for (uint32_t i = 0; i < stamps->count && result == 0; i++) {
        struct lun_label label = label_of(stamps, i);
        stamps->stale_id = label.lun_id;
        result = lun_stamp_compare(lun_map_first(stamps->luns), stamps->descriptors[i], &label);
    }
    return result;
}

// The further LUNs first.
static int write_all(struct worker_stamps *stamps, uint64_t counter)
{
    struct lun_stamp *first = &stamps->first;
    int result = 0;
    for (uint32_t i = 0; i < stamps->count && result == 0; i++)
        result =
            lun_stamp_write(stamps->descriptors[i],
                            &(struct lun_stamp){.label = label_of(stamps, i), .counter = counter});
    first->counter = counter;
    first->covered_count = stamps->count;
    memcpy(first->covered_ids, stamps->ids, sizeof(stamps->ids));
    return result != 0 ? result : lun_stamp_write(lun_map_first(stamps->luns), first);
}

// After a failure the first LUN's counter is read again, so that no other gets two ahead of it.
static int raise_all(void *argument)
{
    struct worker_stamps *stamps = argument;
    int result = stamps->knows_counter ? 0 : read_first(stamps);
    if (result == 0)
        result = write_all(stamps, stamps->first.counter + 1);
    stamps->knows_counter = result == 0;
    return result;
}

// The writes of a node that has resigned may have landed late, and set counters back.
static int realign_all(void *argument)
{
    struct worker_stamps *stamps = argument;
    int result = read_first(stamps);
    uint64_t highest = stamps->first.counter;
    for (uint32_t i = 0; i < stamps->count && result == 0; i++) {
        struct lun_stamp its;
        result = lun_stamp_read(stamps->descriptors[i], stamps->first.label.format_id, &its);
        highest = its.counter > highest ? its.counter : highest;
    }
    if (result != 0 || compare_all(stamps) == 0)
        return result;
    result = write_all(stamps, highest);
    return result != 0 ? result : compare_all(stamps);
}

// --- steps ---------------------------------------------------------------------------------------

// The LUNs that hold part of the volume, and that this node has open. False if there are none.
static bool list_luns(struct worker_stamps *stamps)
{
    const struct volume *volume = stamps->volume;
    uint32_t used = geometry_used_lun_count(&volume->geometry);
    stamps->count = 0;
    for (uint32_t i = 0; i < used && i < volume->lun_count && i + 1 < stamps->luns->count; i++) {
        int descriptor = lun_map_descriptor(stamps->luns, i + 1);
        if (descriptor < 0 || volume->lun_ids[i] != volume->geometry.further_luns[i].id)
            continue;
        stamps->ids[stamps->count] = volume->lun_ids[i];
        stamps->descriptors[stamps->count++] = descriptor;
    }
    return stamps->count > 0;
}

static int run(struct worker_stamps *stamps, int (*errand)(void *argument))
{
    struct volume *volume = stamps->volume;
    if (!gate_is_open(volume->gate, environment_boot_ns(volume->environment)) || !list_luns(stamps))
        return -EAGAIN;
    stamps->is_busy = true;
    int result = errand_run(volume->environment, errand, stamps);
    stamps->is_busy = false;
    return result;
}

// Snapshots of the LUNs that are taken one after the other under a freeze must agree.
static void stamp(struct worker_stamps *stamps)
{
    struct freeze *freeze = stamps->volume->freeze;
    bool may_stamp = volume_check(stamps->volume) == 0 && freeze_try_enter(freeze);
    if (may_stamp && stamps->must_realign)
        stamps->must_realign = run(stamps, realign_all) != 0;
    else if (!may_stamp || run(stamps, raise_all) == 0)
        stamps->barren_turns = 0;
    if (may_stamp)
        freeze_leave(freeze);
}

static void resign(struct worker_stamps *stamps)
{
    stamps->is_stamper = false;
    stamps->must_realign = stamps->is_busy;
    stamps->resting_turns = RESTING_TURNS;
    stamps->locks->operations->release_handle(stamps->locks, FORMAT_LUN_STAMP_BLOCK, 1);
}

static void check(struct worker_stamps *stamps)
{
    struct volume *volume = stamps->volume;
    int result = run(stamps, compare_all);
    if (result == 0)
        stamps->mismatches = 0;
    if (result != -ESTALE || ++stamps->mismatches < MISMATCHES_MAX)
        return;
    log_event(volume->log, LOG_LEVEL_ERROR, ERROR_LUN_STALE, "lun.stale",
              "%s: this host's LUN %016llx is not the one that the other hosts use: it is a "
              "snapshot or a copy",
              volume->device->name, (unsigned long long)stamps->stale_id);
    volume_fail(volume, -ERROR_LUN_STALE, "comparing the LUNs' stamps");
}

static void on_answer(struct range_lock_request *request, int result)
{
    struct worker_stamps *stamps =
        (struct worker_stamps *)(void *)((char *)request - offsetof(struct worker_stamps, request));
    stamps->lock_result = result;
    wait_queue_wake_all(stamps->volume->scheduler, &stamps->moved);
}

// No file has the stamp's block number as its inode number.
static void try_lock(struct worker_stamps *stamps)
{
    if (stamps->volume->journal == NULL || stamps->resting_turns > 0)
        return;
    stamps->knows_counter = false;
    stamps->barren_turns = 0;
    stamps->lock_result = 1;
    stamps->request = (struct range_lock_request){
        .lock = {.inode = FORMAT_LUN_STAMP_BLOCK, .owner = 1, .handle = 1, .is_exclusive = true},
        .done = on_answer};
    stamps->locks->operations->lock(stamps->locks, &stamps->request);
    while (stamps->lock_result == 1)
        wait_queue_wait(stamps->volume->scheduler, &stamps->moved);
    stamps->is_stamper = stamps->lock_result == 0;
}

// --- turns ---------------------------------------------------------------------------------------

static void arm(struct worker_stamps *stamps)
{
    struct environment *environment = stamps->volume->environment;
    environment_timer_arm(environment, &stamps->timer, environment_boot_ns(environment) + turn_ns);
}

static void take_turn(void *argument)
{
    struct worker_stamps *stamps = argument;
    bool writes = stamps->is_stamper || stamps->must_realign;
    if (!writes)
        check(stamps);
    if (!writes && stamps->mismatches == 0 && volume_check(stamps->volume) == 0)
        try_lock(stamps);
    if (stamps->is_stamper || stamps->must_realign)
        stamp(stamps);
    stamps->is_turning = false;
    wait_queue_wake_all(stamps->volume->scheduler, &stamps->moved);
}

static void timer_fires(struct environment_timer *timer)
{
    struct worker_stamps *stamps = (struct worker_stamps *)timer;
    bool is_due = stamps->is_stamper || stamps->must_realign || stamps->mismatches > 0 ||
                  ++stamps->turn % TURNS_PER_CHECK == 0;
    arm(stamps);
    stamps->resting_turns -= stamps->resting_turns > 0;
    if (volume_check(stamps->volume) != 0 ||
        geometry_used_lun_count(&stamps->volume->geometry) == 0)
        return;
    if (stamps->is_stamper && ++stamps->barren_turns > BARREN_TURNS_MAX)
        resign(stamps);
    if (stamps->is_turning || !is_due || !list_luns(stamps))
        return;
    stamps->is_turning = true;
    coroutine_start(stamps->volume->scheduler, "LUN stamps", take_turn, stamps);
}

// A snapshot that was there when the LUNs were opened is behind once the counter has risen twice,
// and almost always after once. A read-only mount changes nothing, and need not wait.
static int prove(struct worker_stamps *stamps)
{
    struct volume *volume = stamps->volume;
    bool has_risen = volume->journal == NULL;
    for (unsigned looks = 0; !has_risen && !stamps->is_stamper && volume_check(volume) == 0;
         looks++) {
        if (looks == LONG_WAIT_LOOKS)
            log_notice(volume->log, "%s: waiting for another node to stamp the LUNs",
                       volume->device->name);
        has_risen =
            run(stamps, read_first) == 0 && stamps->first.counter != stamps->counter_at_open;
        if (!has_risen)
            try_lock(stamps);
        if (!has_risen && !stamps->is_stamper)
            environment_sleep(volume->environment, look_ns);
    }
    for (check(stamps); stamps->mismatches > 0 && volume_check(volume) == 0; check(stamps))
        environment_sleep(volume->environment, turn_ns);
    return volume_check(volume);
}

// --- life ----------------------------------------------------------------------------------------

struct worker_stamps *worker_stamps_new(struct volume *volume, const struct lun_map *luns)
{
    struct worker_stamps *stamps = memory_new(sizeof(*stamps));
    stamps->timer.fire = timer_fires;
    stamps->volume = volume;
    stamps->luns = luns;
    wait_queue_init(&stamps->moved);
    memcpy(stamps->first.label.format_id, volume->geometry.format_id,
           sizeof(volume->geometry.format_id));
    errand_run(volume->environment, read_first, stamps);
    stamps->counter_at_open = stamps->first.counter;
    return stamps;
}

void worker_stamps_free(struct worker_stamps *stamps)
{
    free(stamps);
}

bool worker_stamps_is_copy(const struct worker_stamps *stamps)
{
    return stamps->first.is_copy;
}

int worker_stamps_start(struct worker_stamps *stamps, struct range_locks *locks)
{
    stamps->locks = locks;
    int result = list_luns(stamps) ? prove(stamps) : 0;
    if (result == 0 && stamps->is_stamper)
        stamp(stamps);
    arm(stamps);
    return result;
}

// The last stamp leaves behind every snapshot that lacks this node's last writes.
void worker_stamps_stop(struct worker_stamps *stamps)
{
    if (stamps == NULL || stamps->locks == NULL)
        return;
    environment_timer_disarm(stamps->volume->environment, &stamps->timer);
    while (stamps->is_turning)
        wait_queue_wait(stamps->volume->scheduler, &stamps->moved);
    if (stamps->is_stamper || stamps->must_realign)
        stamp(stamps);
    if (stamps->is_stamper && volume_check(stamps->volume) == 0)
        resign(stamps);
}

bool worker_stamps_is_busy(const struct worker_stamps *stamps)
{
    return stamps != NULL && stamps->is_busy;
}
