// SPDX-License-Identifier: Apache-2.0
// Set-id bits: a file that lends its owner's rights to whoever runs it loses the bits when somebody
// changes it, on whatever node, and all nodes see that.
#include "fs/volume/volume.h"
#include "tests/sim/cluster/workload/ring3_attributes.h"
#include "tests/sim/cluster/workload/ring3_special.h"

// Without group execution the group's bit means something else, and stays.
static mode_t without_bits(mode_t mode)
{
    mode &= ~(mode_t)S_ISUID;
    return (mode & S_IXGRP) != 0 ? mode & ~(mode_t)S_ISGID : mode;
}

static bool change_mode(struct ring3_client *client, struct ring3_object *object, const char *what,
                        mode_t mode, unsigned field)
{
    struct attributes wanted = {.stat = {.st_mode = mode & 07777}}, out = {0};
    struct ring3_act act;
    ring3_act_say_object(&act, object);
    if (!ring3_act_begin(&act, client, what, true))
        return false;
    ring3_cell_change(&object->mode, act.change, mode);
    int result =
        operation_set_attributes(ring3_act_volume(&act), object->inode, &wanted, field, &out);
    enum ring3_answer answer = ring3_act_end(&act, result, 0);
    if (answer == RING3_REFUSED)
        ring3_cell_undo(&object->mode, act.change);
    else if (field == SET_MODE)
        ring3_acl_follow_chmod(&act, object, mode);
    if (answer == RING3_DONE && out.stat.st_mode != mode)
        ring3_act_wrong(&act, "it answers another mode");
    return answer == RING3_DONE;
}

static mode_t mode_of(const struct ring3_object *object)
{
    return (mode_t)ring3_cell_latest(&object->mode);
}

static bool undo(struct ring3_client *client, struct ring3_object *object)
{
    return change_mode(client, object, "chmod without set-id bits",
                       mode_of(object) & ~(mode_t)(S_ISUID | S_ISGID), SET_MODE) &&
           ring3_special_sync(client);
}

void ring3_set_id_step(struct ring3_client *client, struct ring3_object *object)
{
    const struct ring3_life *life = client->life;
    if (object->kind == RING3_SYMLINK || object->kind == RING3_DIRECTORY ||
        !ring3_cell_is_certain(&object->mode))
        return;
    ring3_special_begin(client, object, undo);
    if (!change_mode(client, object, "chmod with set-id bits", mode_of(object) | S_ISUID | S_ISGID,
                     SET_MODE) ||
        client->life != life || !ring3_special_sync(client))
        return;
    if (ring3_client_move(client) && ring3_look_attributes(client, object) &&
        ring3_client_move(client) &&
        change_mode(client, object, "write by another", without_bits(mode_of(object)),
                    SET_KILL_SUID) &&
        ring3_client_move(client))
        ring3_look_attributes(client, object);
    if (ring3_client_move(client))
        ring3_special_undo(client);
}
