// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/rejoin_watch.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/admin/slots.h"
#include "fs/cluster/cluster.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/run_lock.h"
#include "fs/volume/volume.h"

// Most rejoins are over before the first look.
static const uint64_t first_look_ns = 200000000, look_every_ns = 2000000000;

struct rejoin_watch {
    struct environment_timer timer; // first
    struct environment *environment;
    struct block_device *lun;
    const struct status_source *source;
    struct slot_survey survey;
    bool is_looking;
    struct wait_queue looked;
};

void rejoin_watch_forget(const uint8_t volume_id[16])
{
    char path[RUN_PATH_BYTES];
    run_path(volume_id, MOUNT_REPLACED_SUFFIX, path);
    unlink(path);
}

static void publish(const struct slot_survey *survey, uint32_t node_id, const uint8_t volume_id[16])
{
    char path[RUN_PATH_BYTES];
    bool has_slot = false;
    for (uint32_t slot = 0; slot < survey->slot_count; slot++)
        has_slot |=
            survey->slots[slot].is_in_use && survey->slots[slot].heartbeat.node_id == node_id;
    if (has_slot || survey->in_use_count == 0)
        return;
    run_path(volume_id, MOUNT_REPLACED_SUFFIX, path);
    CLEANUP_CLOSE int file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    (void)file;
}

// A LUN that cannot be read proves nothing.
static void look(void *context)
{
    struct rejoin_watch *watch = context;
    const struct geometry *geometry = &watch->source->volume->geometry;
    struct scheduler *scheduler = watch->environment->scheduler;
    uint32_t node_id = cluster_node_id(watch->source->cluster);
    uint64_t block;
    if (node_id != 0 &&
        slot_survey_read(&watch->survey, watch->lun, scheduler, geometry, &block) == 0)
        publish(&watch->survey, node_id, geometry->uuid);
    watch->is_looking = false;
    wait_queue_wake_all(scheduler, &watch->looked);
}

static void tick(struct environment_timer *timer)
{
    struct rejoin_watch *watch = (struct rejoin_watch *)timer;
    environment_timer_arm(watch->environment, timer,
                          environment_boot_ns(watch->environment) + look_every_ns);
    if (watch->is_looking || watch->source->cluster == NULL)
        return;
    watch->is_looking = true;
    coroutine_start(watch->environment->scheduler, "rejoin watch", look, watch);
}

struct rejoin_watch *rejoin_watch_start(struct environment *environment, struct block_device *lun,
                                        const struct status_source *source)
{
    struct rejoin_watch *watch = memory_new(sizeof(*watch));
    watch->timer.fire = tick;
    watch->environment = environment;
    watch->lun = lun;
    watch->source = source;
    wait_queue_init(&watch->looked);
    environment_timer_arm(environment, &watch->timer,
                          environment_boot_ns(environment) + first_look_ns);
    return watch;
}

void rejoin_watch_stop(struct rejoin_watch *watch)
{
    if (watch == NULL)
        return;
    environment_timer_disarm(watch->environment, &watch->timer);
    while (watch->is_looking)
        wait_queue_wait(watch->environment->scheduler, &watch->looked);
    free(watch);
}
