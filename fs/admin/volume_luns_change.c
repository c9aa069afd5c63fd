// SPDX-License-Identifier: Apache-2.0
// This node lets a LUN join the volume, or take the place of another one; all nodes, this one among
// them, follow the superblock (volume_luns.c).
#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "base/sabotage.h"
#include "base/text.h"
#include "fs/admin/lun_copier.h"
#include "fs/admin/lun_move.h"
#include "fs/admin/lun_room.h"
#include "fs/admin/volume_change.h"
#include "fs/admin/volume_luns_private.h"
#include "fs/format/format_change.h"
#include "fs/format/format_find.h"
#include "fs/volume/volume_look.h"

static const uint64_t patience_ns = UINT64_C(12000000000); // with the other nodes
static const uint64_t look_again_ns = UINT64_C(250000000);
enum { ID_OF_NOBODY = 1 }; // no table stands there

// --- adding one --------------------------------------------------------------------------------

struct name_change {
    struct volume_change change; // first
    uint64_t lun_id;
    uint64_t start_block; // where it was opened
    uint32_t epoch;       // of the LUNs beside it
    uint64_t leaving_id;  // of the LUN whose place it takes; 0: it joins
    bool is_indirect;
    struct text *why;
};

// A name would take the place of the one that is there, and that is for `forget` to do.
static int check_no_removal(const struct geometry *geometry, struct text *why)
{
    if (geometry_indirect_target(geometry) == 0)
        return 0;
    text_add(why,
             "LUN %016llx is being removed: run lunfs device remove again to finish, or lunfs "
             "device cancel to stop",
             (unsigned long long)geometry->further_luns[geometry->moving_lun - 1].id);
    return -EINPROGRESS;
}

// As the next LUN of `geometry`.
static int name_lun(const struct name_change *name, struct geometry *geometry)
{
    int result = check_no_removal(geometry, name->why);
    if (result == 0)
        result = geometry_name_lun(geometry, name->lun_id, name->why);
    if (result == 0 && name->leaving_id != 0)
        result = geometry_move_lun(geometry, name->leaving_id, name->why);
    if (result >= 0 && name->is_indirect)
        result = geometry_make_target_indirect(geometry, name->why);
    return result < 0 ? result : 0;
}

static int set_name(struct volume_change *change, struct volume *volume, struct geometry *geometry)
{
    const struct name_change *name = (const struct name_change *)change;
    (void)volume;
    bool is_as_seen =
        geometry->block_count == name->start_block && geometry->lun_epoch == name->epoch;
    return is_as_seen ? name_lun(name, geometry) : -ESTALE;
}

struct forget_change {
    struct volume_change change; // first
    uint64_t lun_id;             // 0: whichever is named
    bool is_used;
};

static int forget_name(struct volume_change *change, struct volume *volume,
                       struct geometry *geometry)
{
    struct forget_change *forget = (struct forget_change *)change;
    uint64_t room_id = geometry_indirect_target(geometry);
    bool is_others = room_id != 0 && forget->lun_id != 0 && forget->lun_id != room_id;
    (void)volume;
    if (room_id != 0 && !is_others && !change->freezes && !SABOTAGE(lun_room_forgotten_thawed))
        return -EXDEV;
    if (!is_others)
        geometry_forget_lun(geometry);
    for (uint32_t i = 0; i < geometry->further_lun_count; i++)
        forget->is_used = forget->is_used || geometry->further_luns[i].id == forget->lun_id;
    return 0;
}

// An indirect LUN is forgotten while nobody copies to it (rule 45).
static int run_forget(struct volume *volume, struct forget_change *forget)
{
    int result = volume_change_superblock(volume, &forget->change);
    if (result != -EXDEV)
        return result;
    forget->change.freezes = true;
    return volume_change_superblock(volume, &forget->change);
}

// Opened here before anybody else hears of it: what others had on it is cleared away.
static int open_and_name(struct volume *volume, struct name_change *name)
{
    struct format_superblock_finding found;
    int result = format_superblock_find(volume->device, volume->scheduler, &found);
    if (result == 0)
        result = check_no_removal(&found.places[found.chosen].geometry, name->why);
    if (result != 0)
        return result;
    struct geometry named = found.places[found.chosen].geometry;
    geometry_forget_lun(&named);
    result = volume_luns_follow(volume, &named, named.further_lun_count, name->why);
    if (result == 0)
        result = name_lun(name, &named);
    if (result == 0)
        result = volume_luns_open_one(volume, &named, true, name->why);
    if (result != 0)
        return result;
    name->change.run = set_name;
    name->start_block = named.block_count;
    name->epoch = named.lun_epoch;
    return volume_change_superblock(volume, &name->change);
}

int volume_luns_name_for(struct volume *volume, uint64_t lun_id, uint64_t leaving_id,
                         struct text *why)
{
    struct name_change name = {.lun_id = lun_id, .leaving_id = leaving_id, .why = why};
    struct volume_luns *luns = volume->luns;
    while (luns->is_working)
        wait_queue_wait(volume->scheduler, &luns->idle);
    luns->is_working = true;
    int result = open_and_name(volume, &name);
    volume_luns_finish(luns);
    return result;
}

// This node opens it as all others do. The file is closed at once: the name keeps it.
static int name_new_room(struct volume *volume, struct geometry *now, struct name_change *name)
{
    struct lun_room room;
    name->start_block = now->block_count;
    name->epoch = now->lun_epoch;
    bool is_known =
        volume->lun_epoch == now->lun_epoch && volume->geometry.block_count == now->block_count;
    int result = is_known ? name_lun(name, now) : -EBUSY;
    if (result == 0)
        result =
            lun_room_make(&room, volume, now, &volume->luns->last.progress.must_stop, name->why);
    if (result != 0)
        return result;
    name->lun_id = room.lun_id;
    result = volume_change_superblock(volume, &name->change);
    lun_room_close(&room, volume);
    return result;
}

// Goes on with the room that is named for this LUN, if there is one. `*onto_id` is never 0 after
// it.
static int name_room(struct volume *volume, uint64_t leaving_id, uint64_t *onto_id,
                     struct text *why)
{
    struct name_change name = {.change.run = set_name,
                               .lun_id = ID_OF_NOBODY,
                               .leaving_id = leaving_id,
                               .is_indirect = true,
                               .why = why};
    struct geometry now;
    volume_look(volume); // it may have grown just now
    int result = format_superblock_read_first(volume->device, volume->scheduler, &now);
    if (result == 0 && geometry_indirect_target(&now) != 0 &&
        now.further_luns[now.moving_lun - 1].id == leaving_id)
        name.lun_id = geometry_indirect_target(&now);
    else if (result == 0)
        result = name_new_room(volume, &now, &name);
    *onto_id = name.lun_id;
    volume_luns_look(volume->luns);
    return result;
}

int volume_luns_name(struct volume *volume, uint64_t lun_id, struct text *why)
{
    return volume_luns_name_for(volume, lun_id, 0, why);
}

static int grow_on_to(struct volume *volume, uint64_t lun_id, struct volume_laggard *laggard,
                      struct text *why)
{
    uint64_t until_ns = environment_boot_ns(volume->environment) + patience_ns;
    int result;
    while ((result = volume_change_size_onto(volume, lun_id, laggard, why)) == -EAGAIN &&
           !volume->luns->is_closing && environment_boot_ns(volume->environment) < until_ns)
        environment_sleep(volume->environment, look_again_ns);
    return result;
}

// Whether the superblock speaks of the LUN no more. The write that let the volume have it may have
// failed, and have been done all the same.
static bool forget(struct volume *volume, uint64_t lun_id)
{
    struct forget_change change = {.change.run = forget_name, .lun_id = lun_id};
    return run_forget(volume, &change) == 0 && !change.is_used;
}

int volume_luns_add(struct volume *volume, uint64_t lun_id, struct volume_laggard *laggard,
                    struct text *why)
{
    struct volume_luns *luns = volume->luns;
    *laggard = (struct volume_laggard){.node_name = ""};
    if (luns->is_adding || luns->is_closing)
        return -EBUSY;
    luns->is_adding = true;
    int result = volume_luns_name(volume, lun_id, why);
    if (result == 0)
        result = grow_on_to(volume, lun_id, laggard, why);
    luns->last.is_free = result != 0 && forget(volume, lun_id);
    luns->is_adding = false;
    volume_luns_look(luns); // what was not taken is given back
    wait_queue_wake_all(volume->scheduler, &luns->idle);
    return result;
}

int volume_luns_remove(struct volume *volume, uint64_t lun_id, uint64_t onto_id,
                       struct volume_laggard *laggard, struct text *why)
{
    struct volume_luns *luns = volume->luns;
    struct lun_move_progress *progress = &luns->last.progress;
    *laggard = (struct volume_laggard){.node_name = ""};
    if (luns->is_adding || luns->is_closing)
        return -EBUSY;
    luns->is_adding = true;
    *progress = (struct lun_move_progress){0};
    int result = onto_id != 0 ? volume_luns_name_for(volume, onto_id, lun_id, why)
                              : name_room(volume, lun_id, &onto_id, why);
    if (result == 0)
        result = lun_move(volume, lun_id, onto_id, progress, laggard, why);
    uint64_t free_id = result == 0 ? lun_id : onto_id;
    luns->last.is_free = free_id != ID_OF_NOBODY && forget(volume, free_id);
    volume_luns_look(luns);
    if (luns->last.is_free)
        lun_move_wait_until_closed(volume, free_id);
    luns->is_adding = false;
    wait_queue_wake_all(volume->scheduler, &luns->idle);
    return result;
}

static void add_as_asked(void *argument)
{
    struct volume_luns *luns = argument;
    struct volume_luns_status *last = &luns->last;
    struct volume_laggard laggard;
    struct text why;
    text_init(&why, last->why, sizeof(last->why));
    last->result =
        last->leaving_id == 0
            ? volume_luns_add(luns->volume, last->lun_id, &laggard, &why)
            : volume_luns_remove(luns->volume, last->leaving_id, last->lun_id, &laggard, &why);
    memcpy(last->node_name, laggard.node_name, sizeof(last->node_name));
    last->is_adding = false;
    wait_queue_wake_all(luns->volume->scheduler, &luns->idle);
}

int volume_luns_start(struct volume *volume, uint64_t lun_id, uint64_t leaving_id)
{
    struct volume_luns *luns = volume->luns;
    if (volume->journal == NULL)
        return -EROFS;
    if (luns->last.is_adding || luns->is_closing)
        return -EBUSY;
    luns->last =
        (struct volume_luns_status){.is_adding = true, .lun_id = lun_id, .leaving_id = leaving_id};
    coroutine_start(volume->scheduler, "add a LUN", add_as_asked, luns);
    return 0;
}

int volume_luns_cancel(struct volume *volume)
{
    struct volume_luns *luns = volume->luns;
    struct forget_change change = {.change.run = forget_name};
    luns->last.progress.must_stop = true;
    return luns->is_adding ? 0 : run_forget(volume, &change);
}

void volume_luns_status_get(const struct volume_luns *luns, struct volume_luns_status *status)
{
    *status = luns->last;
}
