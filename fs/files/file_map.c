// SPDX-License-Identifier: Apache-2.0
#include "fs/files/file_map.h"

#include "base/sabotage.h"
#include "fs/files/open_inode.h"
#include "fs/files/write_offers.h"

// Cuts [file_block, ...) out of a run.
static void begin_at(struct extent *run, uint64_t file_block)
{
    uint64_t skipped = file_block - run->file_block;
    run->file_block += skipped;
    run->block_count -= skipped;
    if (run->state != EXTENT_HOLE)
        run->volume_block += skipped;
}

// An unwritten run, as far as it is of one state: written since, or not.
static void overlay_written(const struct open_inode *open, struct extent *run)
{
    struct written_range range;
    if (open == NULL || run->state != EXTENT_UNWRITTEN_RUN)
        return;
    if (!written_ranges_find(&open->written, run->file_block, &range))
        return;
    uint64_t same = range.file_block - run->file_block;
    if (same == 0) {
        run->state = EXTENT_WRITTEN_RUN;
        same = range.block_count;
    }
    if (run->block_count > same)
        run->block_count = same;
}

int file_map_lookup(struct inode *inode, struct open_inode *open, uint64_t file_block,
                    struct extent *run)
{
    int result = extent_map_lookup(inode, file_block, run);
    if (result != 0)
        return result;
    begin_at(run, file_block);
    if (open == NULL)
        return 0;
    if (!SABOTAGE(receipt_not_collected))
        write_offers_collect(open);
    overlay_written(open, run);
    pending_copies_overlay(&open->copies, run);
    return 0;
}

int file_map_goal(struct inode *inode, uint64_t file_block, uint64_t *goal)
{
    struct extent before;
    *goal = 0;
    if (file_block == 0 || file_block > EXTENT_FILE_BLOCKS)
        return 0;
    int result = extent_map_lookup(inode, file_block - 1, &before);
    if (result == 0 && before.state != EXTENT_HOLE)
        *goal = before.volume_block + (file_block - before.file_block);
    return result;
}

struct iteration {
    const struct open_inode *open;
    uint64_t first_block;
    bool (*emit)(void *context, const struct extent *run);
    void *context;
};

static bool emit_runs(void *context, const struct extent *extent)
{
    const struct iteration *iteration = context;
    struct extent rest = *extent;
    if (rest.file_block < iteration->first_block)
        begin_at(&rest, iteration->first_block);
    while ((rest.state != EXTENT_HOLE || rest.is_frozen) && rest.block_count > 0) {
        struct extent run = rest;
        overlay_written(iteration->open, &run);
        if (!iteration->emit(iteration->context, &run))
            return false;
        begin_at(&rest, extent_end(&run));
    }
    return true;
}

int file_map_iterate(struct inode *inode, const struct open_inode *open, uint64_t file_block,
                     bool (*emit)(void *context, const struct extent *run), void *context)
{
    struct iteration iteration = {open, file_block, emit, context};
    return extent_map_iterate(inode, file_block, emit_runs, &iteration);
}
