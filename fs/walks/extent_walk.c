// SPDX-License-Identifier: Apache-2.0
#include "fs/walks/extent_walk.h"

#include "base/sabotage.h"
#include "fs/files/inode_table.h"
#include "fs/files/live_inode.h"
#include "fs/files/open_inode.h"
#include "fs/volume/volume.h"

static int acquire(struct extent_walk *walk, enum lock_mode mode)
{
    walk->set = (struct lock_set){.count = 0};
    int result = live_inode_acquire(&walk->inode, &walk->set, walk->volume, walk->number, mode);
    walk->is_held = result == 0;
    return result;
}

int extent_walk_begin(struct extent_walk *walk, struct volume *volume, uint64_t number)
{
    struct open_inode *open = open_inode_find(volume, number);
    bool is_dirty = open != NULL && open_inode_is_dirty(open);
    walk->volume = volume;
    walk->number = number;
    int result = acquire(walk, is_dirty ? LOCK_EXCLUSIVE : LOCK_SHARED);
    if (result != 0 || !is_dirty || SABOTAGE(seek_skip_flush))
        return result;
    result = open_inode_flush(open_inode_find(volume, number), &walk->inode);
    if (result != 0)
        extent_walk_release(walk);
    return result;
}

void extent_walk_release(struct extent_walk *walk)
{
    if (walk->is_held)
        live_inode_release(&walk->inode, &walk->set);
    walk->is_held = false;
}

int extent_walk_resume(struct extent_walk *walk)
{
    coroutine_enter_background(walk->volume->scheduler);
    coroutine_pause(walk->volume->scheduler);
    return acquire(walk, LOCK_SHARED);
}

struct extent extent_from(const struct extent *extent, uint64_t file_block)
{
    struct extent rest = *extent;
    uint64_t skipped = file_block > rest.file_block ? file_block - rest.file_block : 0;
    rest.file_block += skipped;
    rest.block_count -= skipped;
    rest.volume_block += rest.state != EXTENT_HOLE ? skipped : 0;
    return rest;
}

struct slice {
    bool (*emit)(void *context, const struct extent *extent);
    void *context;
    uint64_t emitted_end;
    int left;
};

// An extent may have been merged with one that the last slice has shown.
static bool emit_in_slice(void *context, const struct extent *extent)
{
    struct slice *slice = context;
    struct extent rest = extent_from(extent, slice->emitted_end);
    slice->emitted_end = extent_end(extent);
    return slice->emit(slice->context, &rest) && (slice->left -= (int)extent_weight(extent)) > 0;
}

int extent_walk_iterate(struct extent_walk *walk, uint64_t file_block,
                        bool (*emit)(void *context, const struct extent *extent), void *context)
{
    struct slice slice = {.emit = emit, .context = context};
    for (;; file_block = slice.emitted_end) {
        slice.left = EXTENT_WALK_SLICE;
        int result = extent_map_iterate(&walk->inode, file_block, emit_in_slice, &slice);
        if (result != 0 || slice.left > 0)
            return result;
        extent_walk_release(walk);
        result = extent_walk_resume(walk);
        if (result != 0)
            return result;
    }
}
