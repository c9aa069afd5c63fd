// SPDX-License-Identifier: Apache-2.0
// --kill-writers: an operation whose input is lost while it waits for the lock. Random faults hit
// this window in very few runs, so this step sets it up.
//
//   A: changes the input, no sync ─────────► is killed, before or after it has released the lock
//   B:                              begins a clone, a copy, a write or a chmod ──► answered
#include <fcntl.h>

#include "tests/sim/cluster/faults/ring3_faults.h"
#include "tests/sim/cluster/ring3_part.h"
#include "tests/sim/cluster/workload/ring3_attributes.h"

enum { CHANGES_MAX = 3, KILL_DELAY_NS_MAX = 2 * RING3_MS };

enum file_operation { CLONE, COPY, APPEND, WRITE, FILE_OPERATION_COUNT };

static bool move_away(struct ring3_client *client)
{
    const struct ring3_life *life = client->life;
    return ring3_client_move(client) && client->life != life;
}

static void kill_worker(struct sequel *sequel)
{
    ring3_fault_worker(sequel->ring3, sequel->machine);
}

// Kills the client's current node shortly after the client has moved to `survivor`.
static void kill_writer(struct ring3_client *client, struct ring3_life *survivor)
{
    struct ring3 *ring3 = client->ring3;
    if (!ring3->is_healing)
        ring3_later(ring3, client->life->machine, kill_worker,
                    1 + ring3_choose(client, KILL_DELAY_NS_MAX));
    client->life = survivor;
    client->at = survivor->machine;
}

// --- file data -----------------------------------------------------------------------------------

static bool change_file(struct ring3_client *client, struct ring3_object *file)
{
    struct ring3_handle *handle = ring3_file_open(client, file, O_RDWR);
    if (handle == NULL)
        return false;
    for (uint64_t left = 1 + ring3_choose(client, CHANGES_MAX); left > 0; left--) {
        if (ring3_size_settle(client, file) && handle->open != NULL)
            ring3_file_change(client, handle);
    }
    ring3_file_close(client, handle);
    return true;
}

// Both files are already open on the survivor, because an open would take the lock from the writer.
static void race_on_files(struct ring3_client *client, enum file_operation operation,
                          struct ring3_handle *from, struct ring3_handle *to)
{
    if (!move_away(client) || !change_file(client, from->object) || from->open == NULL ||
        to->open == NULL || !ring3_cell_is_certain(&from->object->content->size))
        return;
    kill_writer(client, to->life);
    if (operation == CLONE)
        ring3_space_clone_from(client, from->object, to);
    else if (operation == COPY)
        ring3_space_copy_from(client, from, to);
    else
        ring3_file_write(client, from);
}

static void lose_data(struct ring3_client *client)
{
    enum file_operation operation = (enum file_operation)ring3_choose(client, FILE_OPERATION_COUNT);
    struct ring3_object *source = ring3_names_choose(client, RING3_FILE);
    struct ring3_object *target = ring3_names_choose(client, RING3_FILE);
    if (source == NULL || target == NULL || source->inode == 0 || target->inode == 0 ||
        !ring3_size_settle(client, target))
        return;
    struct ring3_handle *from =
        ring3_file_open(client, source, operation == APPEND ? O_RDWR | O_APPEND : O_RDWR);
    if (from == NULL)
        return;
    struct ring3_handle *to =
        ring3_file_open(client, target, operation == CLONE ? O_RDWR | O_TRUNC : O_RDWR);
    if (to != NULL) {
        race_on_files(client, operation, from, to);
        ring3_file_close(client, to);
    }
    ring3_file_close(client, from);
}

// --- ACLs ----------------------------------------------------------------------------------------

static void lose_acl(struct ring3_client *client)
{
    struct ring3_object *object = ring3_names_choose(client, -1);
    struct ring3_life *survivor = client->life;
    if (object == NULL || object->inode == 0)
        return;
    for (unsigned i = 0; i < CHANGES_MAX; i++)
        ring3_acl_step(client, object);
    if (!move_away(client))
        return;
    for (unsigned i = 0; i < CHANGES_MAX; i++)
        ring3_acl_step(client, object);
    if (client->settled_deaths != client->ring3->deaths)
        return;
    kill_writer(client, survivor);
    if (ring3_choose(client, 2) == 0)
        ring3_mode_step(client, object);
    else if (object->kind == RING3_DIRECTORY)
        ring3_projects_step(client, object);
    else
        ring3_set_id_step(client, object);
}

void ring3_lost_input_step(struct ring3_client *client)
{
    if (ring3_choose(client, 3) == 0)
        lose_acl(client);
    else
        lose_data(client);
}
