// SPDX-License-Identifier: Apache-2.0
// A node's LUN is the volume's own if the superblock lists it or lists none, or if another member
// says so of its LUN: members see each other's heartbeats, so they share one medium. That holds
// while the volume stays mounted, so the node lists each name that its LUN gets, as by pvmove.
#include "fs/admin/own_lun.h"

#include <limits.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/event_log.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "base/runtime/errand.h"
#include "base/text.h"
#include "fs/admin/volume_change.h"
#include "fs/format/lun_identity.h"
#include "fs/probe/lun_stack.h"
#include "fs/volume/volume.h"

static const uint64_t soon_ns = 2000000000, later_ns = 30000000000;

struct own_lun {
    struct environment_timer timer; // first
    struct own_lun_config config;
    uint32_t identity;
    uint32_t listed; // what this node has seen in the superblock; a fifth name may have ousted it
    bool is_own, is_started, is_turning;
    struct wait_queue idle;
};

// A map that has lost all its paths has no name until one returns.
static int identify(void *argument)
{
    struct own_lun *own = argument;
    TEXT(name, PATH_MAX);
    lun_stack_identify_open(own->config.descriptor, &name);
    if (name.length > 0 || own->identity == 0)
        own->identity = lun_identity_of(name.bytes);
    return 0;
}

static bool is_own(struct own_lun *own)
{
    const struct geometry *geometry = &own->config.volume->geometry;
    if (lun_identity_is_listed(geometry, own->identity))
        own->listed = own->identity;
    own->is_own |= own->listed != 0 || !lun_identity_is_recorded(geometry);
    return own->is_own;
}

bool own_lun_is_unadopted(struct own_lun *own)
{
    return own != NULL && !is_own(own);
}

// --- the superblock ------------------------------------------------------------------------------

struct listing {
    struct volume_change change; // first
    uint32_t identity;
    bool is_alone;
};

static int list(struct volume_change *change, struct volume *, struct geometry *geometry)
{
    const struct listing *listing = (const struct listing *)change;
    if (listing->is_alone)
        lun_identity_forget(geometry);
    lun_identity_add(geometry, listing->identity);
    return 0;
}

static int record(const struct own_lun *own, bool is_alone)
{
    struct listing listing = {.change.run = list, .identity = own->identity, .is_alone = is_alone};
    return volume_change_superblock(own->config.volume, &listing.change);
}

// The original's names go: it may return, or get a later copy.
int own_lun_adopt(struct own_lun *own)
{
    struct volume *volume = own->config.volume;
    int result = record(own, true);
    if (result == 0)
        log_event(volume->log, LOG_LEVEL_NOTICE, 0, "lun.adopted", "%s is the volume's own LUN now",
                  volume->device->name);
    return result;
}

// --- turns ---------------------------------------------------------------------------------------

// A change that fails, as on a frozen volume or a read-only mount, is tried at the next turn.
static void look(struct own_lun *own)
{
    struct volume *volume = own->config.volume;
    if (volume_check(volume) != 0)
        return;
    (void)errand_run(volume->environment, identify, own);
    if (is_own(own) && own->listed != own->identity && !volume->options.read_only)
        (void)record(own, false);
}

static void ask_others(struct own_lun *own)
{
    if (!is_own(own) && own->config.ask_others(own->config.context))
        own->is_own = true;
}

static void take_turn(void *argument)
{
    struct own_lun *own = argument;
    struct volume *volume = own->config.volume;
    ask_others(own);
    look(own);
    uint64_t rest_ns = is_own(own) && own->listed == own->identity ? later_ns : soon_ns;
    environment_timer_arm(volume->environment, &own->timer,
                          environment_boot_ns(volume->environment) + rest_ns);
    own->is_turning = false;
    wait_queue_wake_all(volume->scheduler, &own->idle);
}

static void begin_turn(struct environment_timer *timer)
{
    struct own_lun *own = (struct own_lun *)timer;
    own->is_turning = true;
    coroutine_start(own->config.volume->scheduler, "own LUN", take_turn, own);
}

struct own_lun *own_lun_new(const struct own_lun_config *config)
{
    struct own_lun *own = memory_new(sizeof(*own));
    *own = (struct own_lun){.timer.fire = begin_turn, .config = *config};
    wait_queue_init(&own->idle);
    if (errand_run(config->volume->environment, identify, own) != 0)
        identify(own);
    return own;
}

// The change is left to the first turn, so that the mount waits for no other node's lock.
void own_lun_start(struct own_lun *own)
{
    struct volume *volume = own->config.volume;
    ask_others(own);
    if (!is_own(own))
        log_event(volume->log, LOG_LEVEL_WARNING, 0, "lun.unadopted",
                  "%s is a copy of the volume's LUN, so its jobs do not run; see `lunfs adopt "
                  "--help`",
                  volume->device->name);
    own->is_started = true;
    begin_turn(&own->timer);
}

void own_lun_free(struct own_lun *own)
{
    if (own == NULL)
        return;
    while (own->is_turning)
        wait_queue_wait(own->config.volume->scheduler, &own->idle);
    environment_timer_disarm(own->config.volume->environment, &own->timer);
    if (own->is_started)
        look(own);
    free(own);
}
