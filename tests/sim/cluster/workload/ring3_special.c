// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/workload/ring3_special.h"

#include "fs/volume/volume.h"

void ring3_special_begin(struct ring3_client *client, struct ring3_object *object,
                         bool (*undo)(struct ring3_client *client, struct ring3_object *object))
{
    client->special = object;
    client->undo_special = undo;
}

bool ring3_special_undo(struct ring3_client *client)
{
    struct ring3_object *object = client->special;
    if (object == NULL)
        return true;
    // A death may have taken back that it was ever made.
    if (ring3_object_links(client->ring3->tree, object) > 0 &&
        !client->undo_special(client, object))
        return false;
    client->special = NULL;
    return true;
}

bool ring3_special_sync(struct ring3_client *client)
{
    struct ring3_act act = {.where = "what is special"};
    if (!ring3_act_begin(&act, client, "syncfs", false))
        return false;
    int result = operation_sync_and_report(ring3_act_volume(&act));
    if (ring3_act_end(&act, result, 0) != RING3_DONE)
        return false;
    if (act.begin > act.life->memory.durable)
        act.life->memory.durable = act.begin;
    return true;
}
