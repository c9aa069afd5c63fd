// SPDX-License-Identifier: Apache-2.0
#include "fs/schedule/revert_locks.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/host/lock_file.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/trees/tool_tree_lock.h"

enum { WAIT_S = 120, LOOK_EVERY_MS = 100, DEPTH_MAX = 64 }; // lunvm finds no deeper VM

struct walk {
    struct revert_locks *locks;
    uint64_t deadline_s;
    struct text *why;
};

void revert_locks_release(struct revert_locks *locks)
{
    for (size_t i = 0; i < locks->count; i++)
        close(locks->files[i]);
    free(locks->files);
}

// Snapshots that were copied here come without that file. Without their folder there is no revert.
static bool share(const struct walk *walk, const struct tool_directory *directory)
{
    struct revert_locks *locks = walk->locks;
    int file = lock_file_open(directory->fd, TOOL_SNAPSHOTS, TOOL_SNAPSHOT_LOCK, O_RDONLY);
    if (file < 0)
        return true;
    locks->files = memory_resize(locks->files, locks->count + 1, sizeof(*locks->files));
    locks->files[locks->count++] = file;
    while (flock(file, LOCK_SH | LOCK_NB) != 0) {
        if (errno != EAGAIN)
            return tool_tree_fail(walk->why, directory, NULL, "cannot lock it");
        if (clock_now_s(CLOCK_MONOTONIC) >= walk->deadline_s)
            return tool_tree_refuse(walk->why, directory, NULL,
                                    "its revert has not ended within %d s", WAIT_S);
        poll(NULL, 0, LOOK_EVERY_MS);
    }
    return true;
}

static bool visit(void *context, const struct tool_directory *parent, const char *name,
                  unsigned char type);

// Each subdirectory is a link to its parent, so a directory of files need not be read.
static bool share_tree(struct walk *walk, const struct tool_directory *directory)
{
    return directory->status.st_nlink == 2 ||
           (share(walk, directory) &&
            (directory->depth == DEPTH_MAX || tool_tree_visit(directory, visit, walk, walk->why)));
}

static bool visit(void *context, const struct tool_directory *parent, const char *name,
                  unsigned char type)
{
    TOOL_DIRECTORY(directory);
    TEXT(ignored, 1); // it is gone, or the snapshot fails for the same cause
    return type != DT_DIR || *name == '.' || !tool_tree_enter(parent, name, &directory, &ignored) ||
           share_tree(context, &directory);
}

bool revert_locks_take(struct revert_locks *locks, const char *path, struct text *why)
{
    struct walk walk = {locks, clock_now_s(CLOCK_MONOTONIC) + WAIT_S, why};
    TOOL_DIRECTORY(top);
    descriptors_reserve(1); // raises the limit: one for each VM
    return tool_tree_open(path, true, &top, why) && share_tree(&walk, &top);
}
