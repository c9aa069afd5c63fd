// SPDX-License-Identifier: Apache-2.0
// What a directory hands down: its project (chattr -p, +P) and, with the set-group-id bit, its
// group. What is made in it, on any node, has both; what is of another project does not get in.
#include <errno.h>
#include <fcntl.h>

#include "fs/volume/volume.h"
#include "tests/sim/cluster/ring3_place.h"
#include "tests/sim/cluster/workload/ring3_attributes.h"
#include "tests/sim/cluster/workload/ring3_special.h"

// Both follow from the directory.
static uint32_t project_of(const struct ring3_object *directory)
{
    return 1 + directory->id % 5;
}

static gid_t group_of(const struct ring3_object *directory)
{
    return 3000 + directory->id;
}

static bool set(struct ring3_client *client, struct ring3_object *directory, bool hands_down)
{
    mode_t mode = (mode_t)ring3_cell_latest(&directory->mode) & ~(mode_t)S_ISGID;
    if (hands_down)
        mode |= S_ISGID;
    struct attributes wanted = {
        .stat = {.st_mode = mode & 07777, .st_gid = hands_down ? group_of(directory) : 1000},
        .project = hands_down ? project_of(directory) : 0,
        .hands_project_down = hands_down,
    };
    struct attributes out = {0};
    const struct ring3_life *life = client->life;
    struct ring3_act act;
    ring3_act_say_object(&act, directory);
    if (!ring3_act_begin(&act, client, hands_down ? "hand down" : "hand down no more", true))
        return false;
    ring3_cell_change(&directory->mode, act.change, mode);
    int result =
        operation_set_attributes(ring3_act_volume(&act), directory->inode, &wanted,
                                 SET_MODE | SET_GID | SET_PROJECT | SET_PROJECT_DOWN, &out);
    enum ring3_answer answer = ring3_act_end(&act, result, 0);
    if (answer == RING3_REFUSED)
        ring3_cell_undo(&directory->mode, act.change);
    else
        ring3_acl_follow_chmod(&act, directory, mode);
    return answer == RING3_DONE && client->life == life && ring3_special_sync(client);
}

static bool undo(struct ring3_client *client, struct ring3_object *directory)
{
    return set(client, directory, false);
}

// --- what follows from it ------------------------------------------------------------------------

static void look(struct ring3_client *client, struct ring3_object *directory)
{
    struct attributes found = {0};
    struct ring3_act act;
    ring3_act_say_object(&act, directory);
    if (!ring3_act_begin(&act, client, "lsattr -p", false))
        return;
    int result = operation_get_attributes(ring3_act_volume(&act), directory->inode, &found);
    if (ring3_act_end(&act, result, 0) == RING3_DONE &&
        (found.project != project_of(directory) || !found.hands_project_down))
        ring3_act_wrong(&act, "it does not hand down what it was told to");
}

// Without a name, so that nothing is left of it.
static void make(struct ring3_client *client, struct ring3_object *directory)
{
    struct credentials who = {1000 + client->number, 1000, 0};
    struct attributes made = {0};
    struct open_file *file = NULL;
    struct ring3_act act;
    ring3_act_say_object(&act, directory);
    if (!ring3_act_begin(&act, client, "make where it is handed down", false))
        return;
    struct volume *volume = ring3_act_volume(&act);
    int result = operation_create_unnamed(volume, directory->inode, S_IFREG | 0600, &who, O_RDWR,
                                          &made, &file);
    if (file != NULL)
        operation_release(volume, file);
    if (ring3_act_end(&act, result, 0) == RING3_DONE &&
        (made.project != project_of(directory) || made.stat.st_gid != group_of(directory)))
        ring3_act_wrong(&act, "it has another project or group than its directory");
}

static void bring_in(struct ring3_client *client, struct ring3_object *directory)
{
    struct ring3_object *object = ring3_names_choose(client, RING3_FILE);
    bool is_link = ring3_choose(client, 2) == 0;
    struct ring3_place place;
    struct attributes out;
    struct ring3_act act;
    if (object == NULL || object->inode == 0 || !ring3_names_find(client, object, &place) ||
        place.directory == directory)
        return;
    ring3_place_say(&act, &place);
    if (!ring3_act_begin(&act, client, is_link ? "link into a project" : "rename into a project",
                         false))
        return;
    struct volume *volume = ring3_act_volume(&act);
    int result = is_link
                     ? operation_link(volume, object->inode, directory->inode, "elsewhere", &out)
                     : operation_rename(volume, place.directory->inode, place.text,
                                        directory->inode, "elsewhere", 0);
    if (ring3_act_end(&act, result, -EXDEV) == RING3_DONE)
        ring3_act_wrong(&act, "it was done");
}

void ring3_projects_step(struct ring3_client *client, struct ring3_object *directory)
{
    static void (*const tries[])(struct ring3_client * client, struct ring3_object * directory) = {
        look, make, bring_in, bring_in};
    if (directory->kind != RING3_DIRECTORY || !ring3_cell_is_certain(&directory->mode))
        return;
    ring3_special_begin(client, directory, undo);
    if (!set(client, directory, true))
        return;
    for (unsigned i = 0; i < 4 && ring3_client_move(client); i++)
        tries[ring3_choose(client, 4)](client, directory);
    if (ring3_client_move(client))
        ring3_special_undo(client);
}
