// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/space_watch.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "base/event_log.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "base/text.h"
#include "fs/allocator/allocator.h"
#include "fs/files/inode_table.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"

static const uint64_t interval_ns = UINT64_C(30000000000);
static const unsigned thresholds[] = {20, 10, 5}; // % that are left
enum { THRESHOLD_COUNT = sizeof(thresholds) / sizeof(thresholds[0]), SLACK = 2 };
enum { LAST_BLOCKS = 256 };
enum { LOOKS_PER_RETRY = 120 }; // of an orphan list that has failed, since each try logs the damage

struct space_watch {
    struct environment_timer timer; // first
    struct volume *volume;
    unsigned level, look_count;
    uint64_t failed_slots;
    bool is_looking, is_stopped;
    struct wait_queue idle;
};

unsigned space_watch_level(uint64_t block_count, uint64_t available_block_count, unsigned level)
{
    unsigned now = 0;
    uint64_t unit = block_count / 100 + 1;
    while (now < THRESHOLD_COUNT &&
           available_block_count < (thresholds[now] + (now < level ? SLACK : 0)) * unit)
        now++;
    return now;
}

static void tell(const struct space_watch *watch, uint64_t available)
{
    struct volume *volume = watch->volume;
    TEXT(left, 32);
    text_add_size(&left, available * BLOCK_BYTES);
    if (watch->level > 0)
        log_event(volume->log, LOG_LEVEL_WARNING, ERROR_VOLUME_FILLS, "space.low",
                  "%s: less than %u %% of the volume is free (%s): delete files, or extend the LUN "
                  "and run lunfs grow",
                  volume->device->name, thresholds[watch->level - 1], left.bytes);
    else
        log_event(volume->log, LOG_LEVEL_NOTICE, 0, "space.ok",
                  "%s: there is enough free space again: %s", volume->device->name, left.bytes);
}

static void look(void *argument)
{
    struct space_watch *watch = argument;
    struct environment *environment = watch->volume->environment;
    struct allocator_summary summary;
    allocator_summary_estimate(watch->volume, &summary);
    unsigned level =
        space_watch_level(summary.block_count, summary.available_block_count, watch->level);
    bool is_news = level > watch->level || (level == 0 && watch->level > 0);
    watch->level = level;
    if (is_news && volume_check(watch->volume) == 0)
        tell(watch, summary.available_block_count);
    if (summary.available_block_count < LAST_BLOCKS) // a VM on another node may be waiting
        inode_table_return_unused(watch->volume->inodes);
    if (++watch->look_count % LOOKS_PER_RETRY == 0)
        watch->failed_slots = 0;
    watch->failed_slots |=
        operation_adopt_orphans(watch->volume, watch->failed_slots, &watch->is_stopped);
    watch->is_looking = false;
    if (!watch->is_stopped)
        environment_timer_arm(environment, &watch->timer,
                              environment_boot_ns(environment) + interval_ns);
    wait_queue_wake_all(watch->volume->scheduler, &watch->idle);
}

static void fire(struct environment_timer *timer)
{
    struct space_watch *watch = (struct space_watch *)timer;
    watch->is_looking = true;
    coroutine_start(watch->volume->scheduler, "free space check", look, watch);
}

struct space_watch *space_watch_new(struct volume *volume)
{
    struct space_watch *watch = memory_new(sizeof(*watch));
    watch->volume = volume;
    watch->timer.fire = fire;
    wait_queue_init(&watch->idle);
    environment_timer_arm(volume->environment, &watch->timer,
                          environment_boot_ns(volume->environment) + interval_ns);
    return watch;
}

void space_watch_stop(struct space_watch *watch)
{
    watch->is_stopped = true;
    environment_timer_disarm(watch->volume->environment, &watch->timer);
    while (watch->is_looking)
        wait_queue_wait(watch->volume->scheduler, &watch->idle);
}

void space_watch_free(struct space_watch *watch)
{
    CHECK(watch->is_stopped && !watch->is_looking);
    free(watch);
}
