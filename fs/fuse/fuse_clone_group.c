// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_clone_group.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/fuse/fuse_server_request.h"
#include "fs/protocol/clone_request.h"
#include "fs/volume/volume.h"

enum { MOUNT_PAIRS_MAX = 2 * LUNFS_CLONE_FILES_MAX };

struct open_pair {
    struct open_file *from, *to;
};

struct fuse_clone_group {
    struct clone_pair *pairs;
    struct open_pair *files; // one for each pair
    size_t count, capacity;
};

static void grow(struct fuse_clone_group *group)
{
    group->capacity = group->capacity == 0 ? 16 : 2 * group->capacity;
    group->pairs = memory_resize(group->pairs, group->capacity, sizeof(*group->pairs));
    group->files = memory_resize(group->files, group->capacity, sizeof(*group->files));
}

static int open_pair(struct volume *volume, const struct clone_pair *pair, struct open_pair *files)
{
    int result = operation_open(volume, pair->from, O_RDONLY, &files->from);
    if (result != 0)
        return result;
    result = operation_open(volume, pair->to, O_RDONLY, &files->to);
    if (result != 0)
        operation_release(volume, files->from);
    return result;
}

int fuse_clone_group_add(struct fuse_server *server, struct fuse_clone_group **group,
                         const struct clone_pair *pair)
{
    struct open_pair files;
    if (*group != NULL && (*group)->count == LUNFS_CLONE_FILES_MAX)
        return -E2BIG;
    if (server->clone_pair_count == MOUNT_PAIRS_MAX)
        return -ENFILE;
    int result = open_pair(server->volume, pair, &files);
    if (result != 0)
        return result;
    if (*group == NULL)
        *group = memory_new(sizeof(**group));
    struct fuse_clone_group *self = *group;
    if (self->count == self->capacity)
        grow(self);
    self->pairs[self->count] = *pair;
    self->files[self->count++] = files;
    server->clone_pair_count++;
    return 0;
}

int fuse_clone_group_credit(struct fuse_clone_group *group, uint64_t to, struct clone_credit credit)
{
    if (group == NULL || group->pairs[group->count - 1].to != to)
        return -EINVAL;
    group->pairs[group->count - 1].credit = credit;
    return 0;
}

// The kernel does not know that an ioctl has changed the targets.
static void recall_targets(struct volume *volume, const struct clone_pair *pairs, size_t count)
{
    for (size_t i = 0; i < count && volume_check(volume) == 0; i++) {
        operation_recall(volume, pairs[i].to);
        coroutine_pause_in_loop(volume->scheduler, i);
    }
}

int fuse_clone_group_run(struct fuse_server *server, const struct fuse_clone_group *group)
{
    int result = operation_clone_group(server->volume, group->pairs, group->count);
    recall_targets(server->volume, group->pairs, group->count);
    return result;
}

int fuse_clone_group_run_with_tree(struct fuse_server *server, const struct fuse_clone_group *group,
                                   struct tree_clone_request tree)
{
    tree.extras = group != NULL ? group->pairs : NULL;
    tree.extra_count = group != NULL ? group->count : 0;
    tree.used_bytes = &server->tree_clone_bytes;
    int result = operation_clone_tree(server->volume, &tree);
    recall_targets(server->volume, tree.extras, tree.extra_count);
    recall_targets(server->volume, &(struct clone_pair){.to = tree.to}, 1);
    return result;
}

void fuse_clone_group_free(struct fuse_server *server, struct fuse_clone_group *group)
{
    if (group == NULL)
        return;
    for (size_t i = 0; i < group->count; i++) {
        operation_release(server->volume, group->files[i].from);
        operation_release(server->volume, group->files[i].to);
        server->clone_pair_count--;
        coroutine_pause_in_loop(server->volume->scheduler, i);
    }
    free(group->pairs);
    free(group->files);
    free(group);
}
