// SPDX-License-Identifier: Apache-2.0
#include "fs/walks/ahead_seek.h"

#include <errno.h>
#include <fcntl.h>

#include "base/block/block_device.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/structures/extent_map.h"
#include "fs/walks/extent_walk.h"

// 64 MiB ahead of a stream, rounded up to a MiB, and the MiB before the next write.
enum { STRETCH_BLOCKS_MAX = (66 << 20) / BLOCK_BYTES };

struct search {
    bool seeks_hole;
    uint64_t end_block;
    uint64_t at;        // what lies before is not what is sought
    uint64_t unwritten; // blocks from `at` on whose stretch has not ended yet
    bool is_found;      // at `at`
};

bool ahead_seek_applies(const struct open_file *file)
{
    return (file->flags & (O_ACCMODE | O_DIRECT)) == O_RDWR && !file->has_allocated &&
           file->inode->writing_handles == 1;
}

// `count` blocks of one kind follow. False: they are what is sought.
static bool pass_over(struct search *search, uint64_t count, bool is_hole)
{
    search->is_found = count > 0 && is_hole == search->seeks_hole;
    if (!search->is_found)
        search->at += count;
    return !search->is_found;
}

// Where a range of data ends in zeros, util-linux 2.38 punches one block more, also at the end of
// its
// --length. So the last block before written data stays a hole: that is the one that it then hits.
static bool end_stretch(struct search *search, bool is_before_data)
{
    uint64_t count = search->unwritten, margin = count > 0 && is_before_data ? 1 : 0;
    search->unwritten = 0;
    return pass_over(search, count - margin, count > STRETCH_BLOCKS_MAX) &&
           pass_over(search, margin, true);
}

static bool visit(void *context, const struct extent *extent)
{
    struct search *search = context;
    uint64_t first = search->at + search->unwritten, end = extent->file_block + extent->block_count;
    if (first >= search->end_block)
        return false;
    bool is_hole = extent->state == EXTENT_HOLE;
    if (extent->state != EXTENT_UNWRITTEN_RUN)
        return end_stretch(search, !is_hole) && pass_over(search, end - first, is_hole);
    search->unwritten += end - first;
    return !search->seeks_hole || search->unwritten <= STRETCH_BLOCKS_MAX;
}

int ahead_seek(struct open_file *file, struct extent_walk *walk, uint64_t file_block,
               uint64_t end_block, bool seeks_hole, uint64_t *found)
{
    struct search search = {.seeks_hole = seeks_hole, .end_block = end_block, .at = file_block};
    int result = extent_walk_iterate(walk, file_block, visit, &search);
    if (result != 0)
        return result;
    if (!search.is_found)
        end_stretch(&search, false);
    *found = search.at < end_block ? search.at : end_block;
    if (seeks_hole)
        return 0;
    bool has_data = search.is_found && search.at < end_block;
    file->shown_block = has_data ? search.at : 0;
    return has_data ? 0 : -ENXIO;
}

int ahead_seek_finish_punch(struct open_file *file, struct inode *inode, uint64_t offset,
                            uint64_t length)
{
    uint64_t block = file->shown_block, most = length / BLOCK_BYTES;
    uint64_t end = block + (most < STRETCH_BLOCKS_MAX ? most : STRETCH_BLOCKS_MAX);
    file->shown_block = 0;
    if (offset >= block * BLOCK_BYTES || !ahead_seek_applies(file))
        return 0;
    while (block < end) {
        struct extent run;
        int result = file_map_lookup(inode, file->inode, block, &run);
        if (result != 0 || run.state == EXTENT_WRITTEN_RUN)
            return result;
        uint64_t count = run.block_count < end - block ? run.block_count : end - block;
        if (run.state == EXTENT_UNWRITTEN_RUN)
            result = file_blocks_remove(inode, block, count);
        if (result != 0)
            return result;
        block += count;
    }
    return 0;
}
