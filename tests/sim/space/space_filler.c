// SPDX-License-Identifier: Apache-2.0
// The file that takes all free blocks. Past the data's share it takes them as nodes, as a flood of
// small files would, and in the end as an older release did, which kept almost no margin.
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "base/error.h"
#include "fs/files/file_blocks.h"
#include "fs/files/live_inode.h"
#include "fs/locks/lock_set.h"
#include "fs/operations/operation.h"
#include "tests/sim/space/space_world.h"

struct filler {
    struct inode inode;
    uint64_t end_block;
};

static int take_node(struct transaction *t, void *context)
{
    struct filler *filler = context;
    struct extent extent = {filler->end_block, 1, .state = EXTENT_UNWRITTEN_RUN};
    transaction_change_inode(t, &filler->inode);
    int result = allocator_allocate_node(&t->space, t->handle, &extent.volume_block);
    return result != 0 ? result : extent_map_insert(&filler->inode, t->handle, &extent);
}

static int take_some(struct filler *filler, enum allocator_purpose purpose, uint64_t *count)
{
    struct transaction t;
    if (purpose == ALLOCATOR_FOR_DATA)
        return file_blocks_allocate(&filler->inode, filler->end_block, EXTENT_BLOCKS_MAX, count);
    *count = 1;
    transaction_init(&t, filler->inode.volume, 0);
    allocator_set_purpose(&t.space, purpose);
    allocator_want_nodes(&t.space, 1);
    transaction_add_cost(&t, extent_map_insert_cost(&filler->inode));
    return transaction_run(&t, take_node, filler);
}

static int take_all(struct filler *filler, enum allocator_purpose purpose)
{
    uint64_t count;
    int result;
    while ((result = take_some(filler, purpose, &count)) == 0)
        filler->end_block += count;
    return result == -ENOSPC ? 0 : result;
}

static int find_or_make(struct volume *volume, const char *name, struct attributes *found)
{
    static const struct credentials root = {.uid = 0};
    uint64_t directory = volume->geometry.root_inode;
    struct open_file *open;
    int result = operation_lookup(volume, directory, name, found);
    if (result != -ENOENT)
        return result;
    result =
        operation_create(volume, directory, name, S_IFREG | 0600, 0, &root, O_RDWR, found, &open);
    return result != 0 ? result : operation_release(volume, open);
}

static int fill(struct volume *volume, const char *name, enum allocator_purpose purpose)
{
    struct attributes found;
    struct filler filler;
    LOCK_SET(set);
    int result = find_or_make(volume, name, &found);
    if (result == 0)
        result = live_inode_acquire(&filler.inode, &set, volume, found.inode, LOCK_EXCLUSIVE);
    if (result != 0)
        return result;
    result = extent_map_end(&filler.inode, 0, EXTENT_FILE_BLOCKS, &filler.end_block);
    if (result == 0)
        result = take_all(&filler, ALLOCATOR_FOR_DATA);
    if (result == 0)
        result = take_all(&filler, purpose);
    live_inode_release(&filler.inode, &set);
    return result;
}

void space_fill(struct space_world *w, enum allocator_purpose purpose)
{
    int result = fill(space_any_volume(w), "filler", purpose);
    space_trace(w, "filled for purpose %d", (int)purpose);
    if (result != 0)
        space_fail(w, "filling the volume: %s", error_text(result));
    w->is_full = true;
    w->filled = purpose;
}

void space_plug_groups(struct space_world *w)
{
    space_fill(w, ALLOCATOR_FOR_DATA);
    int result = fill(space_any_volume(w), "plug", ALLOCATOR_FOR_FREEING);
    if (result != 0)
        space_fail(w, "taking the margins: %s", error_text(result));
    space_unfill(w);
}

void space_unfill(struct space_world *w)
{
    struct volume *volume = space_any_volume(w);
    int result = operation_unlink(volume, volume->geometry.root_inode, "filler");
    space_trace(w, "the filler is deleted");
    if (result != 0)
        space_fail(w, "deleting a file on a full volume: %s", error_text(result));
    w->is_full = false;
    w->tally.full_frees++;
    space_await_freeing(w);
}
