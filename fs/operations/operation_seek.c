// SPDX-License-Identifier: Apache-2.0
// Where a file's data and holes are: lseek(2), and the list of its extents.
#include <errno.h>
#include <unistd.h>

#include "base/block/block_device.h"
#include "fs/data/file_inline.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/operations/operation_private.h"
#include "fs/structures/extent_map.h"
#include "fs/volume/volume.h"
#include "fs/walks/ahead_seek.h"
#include "fs/walks/extent_walk.h"

struct seeking {
    bool seeks_data, is_found;
    uint64_t at, end;
};

static bool pass_over(void *context, const struct extent *extent)
{
    struct seeking *seeking = context;
    seeking->is_found = (extent->state == EXTENT_WRITTEN_RUN) == seeking->seeks_data;
    if (!seeking->is_found)
        seeking->at = extent_end(extent);
    return !seeking->is_found && seeking->at < seeking->end;
}

static int find_block(struct open_file *file, struct extent_walk *walk, uint64_t block,
                      uint64_t end, int whence, uint64_t *found)
{
    if (ahead_seek_applies(file))
        return ahead_seek(file, walk, block, end, whence == SEEK_HOLE, found);
    struct seeking seeking = {.seeks_data = whence == SEEK_DATA, .at = block, .end = end};
    int result = extent_walk_iterate(walk, block, pass_over, &seeking);
    *found = seeking.at;
    return result == 0 && seeking.seeks_data && !seeking.is_found ? -ENXIO : result;
}

static off_t seek_blocks(struct open_file *file, struct extent_walk *walk, uint64_t offset,
                         uint64_t size, int whence)
{
    uint64_t block = offset / BLOCK_BYTES, found;
    uint64_t end = (size + BLOCK_BYTES - 1) / BLOCK_BYTES;
    int result = find_block(file, walk, block, end, whence, &found);
    if (result != 0)
        return result;
    uint64_t at = found <= block ? offset : found * BLOCK_BYTES;
    if (whence == SEEK_DATA)
        return at < size ? (off_t)at : -ENXIO;
    return at < size ? (off_t)at : (off_t)size;
}

static off_t seek_loaded(struct open_file *file, struct extent_walk *walk, off_t offset, int whence)
{
    struct inode *inode = &walk->inode;
    uint64_t size = open_inode_size(open_inode_find(inode->volume, inode->number), inode);
    if ((uint64_t)offset >= size)
        return -ENXIO;
    int is_inline = file_is_inline(inode);
    if (is_inline < 0)
        return is_inline;
    if (is_inline)
        return whence == SEEK_DATA ? offset : (off_t)size;
    return seek_blocks(file, walk, (uint64_t)offset, size, whence);
}

off_t operation_seek(struct volume *volume, struct open_file *file, off_t offset, int whence)
{
    struct extent_walk walk;
    if (whence != SEEK_DATA && whence != SEEK_HOLE)
        return -EINVAL;
    if (offset < 0)
        return -ENXIO;
    // A hole that was written through a mapping is none: cp(1) would leave it out.
    int result = operation_call_pages_in(volume, file->inode->number);
    if (result == 0)
        result = extent_walk_begin(&walk, volume, file->inode->number);
    if (result != 0)
        return result;
    off_t found = seek_loaded(file, &walk, offset, whence);
    extent_walk_release(&walk);
    return found;
}

struct extent_listing {
    void (*emit)(void *context, const struct extent_report *extent);
    void *context;
};

static bool report_extent(void *context, const struct extent *extent)
{
    const struct extent_listing *listing = context;
    if (extent->state == EXTENT_HOLE)
        return true;
    struct extent_report report = {
        .file_offset = extent->file_block * BLOCK_BYTES,
        .volume_offset = extent->volume_block * BLOCK_BYTES,
        .length = extent->block_count * BLOCK_BYTES,
        .is_unwritten = extent->state == EXTENT_UNWRITTEN_RUN,
        .is_shared = extent->is_shared,
    };
    listing->emit(listing->context, &report);
    return true;
}

int operation_list_extents(struct volume *volume, uint64_t number,
                           void (*emit)(void *context, const struct extent_report *extent),
                           void *context)
{
    struct extent_listing listing = {emit, context};
    struct extent_walk walk;
    int result = extent_walk_begin(&walk, volume, number);
    if (result != 0)
        return result;
    if (inode_is_regular(&walk.inode))
        result = extent_walk_iterate(&walk, 0, report_extent, &listing);
    extent_walk_release(&walk);
    return result == -ENOENT ? 0 : result;
}
