// SPDX-License-Identifier: Apache-2.0
// Where a write goes: its holes get unwritten blocks, and some more for the writes that follow.
#include "fs/operations/write/writing.h"

#include <errno.h>

#include "base/check.h"
#include "base/sabotage.h"
#include "fs/allocator/allocator.h"
#include "fs/files/copy_on_write.h"
#include "fs/files/file_blocks.h"
#include "fs/files/file_map.h"
#include "fs/files/open_inode.h"
#include "fs/files/spare_blocks.h"
#include "fs/maps/map_debts.h"
#include "fs/protocol/csi_folder.h"
#include "fs/quota/quota_shortage.h"
#include "fs/volume/volume.h"

enum {
    AHEAD_BLOCKS_MIN = 256,   // 1 MiB
    AHEAD_BLOCKS_MAX = 16384, // 64 MiB
    AHEAD_GROWTH = 4,
    AHEAD_INSIDE_SHARE = 10, // of the stream so far
    AHEAD_SHARED_SHARE = 4,  // of a file to which several nodes append
};

static bool is_of_claim(const struct open_inode *open)
{
    return open->quota_writer.ids[QUOTA_PROJECT] - CSI_PROJECT_FIRST < CSI_PROJECT_COUNT;
}

// Another file's shortage does not cost an exported disk an extent for each write.
static bool is_short(const struct open_inode *open)
{
    return allocator_is_short(open->volume) ||
           (open->owner_lock == NULL &&
            quota_writer_is_short(open->volume->quota, &open->quota_writer));
}

// Blocks inside a file cannot be told from those that fallocate(2) has given it, so they would
// count against a limit for good. A VM's disk would have an extent for each write without them.
static bool may_guess_inside(const struct open_inode *open)
{
    return !is_short(open) &&
           (open->owner_lock != NULL || (open->direct_writers > 0 && !is_of_claim(open)) ||
            !quota_writer_may_have_limit(open->volume->quota, &open->quota_writer));
}

// Of a file that grows on and on. No run is longer than a group, and half of one is easily found.
uint64_t writing_next_ahead(struct open_inode *open)
{
    if (is_short(open))
        return 0;
    uint64_t half_group = geometry_ag_block_count(&open->volume->geometry, 0) / 2;
    uint64_t most = half_group < AHEAD_BLOCKS_MAX ? half_group : AHEAD_BLOCKS_MAX;
    uint64_t wanted = open->ahead_blocks * AHEAD_GROWTH;
    wanted = wanted < most ? wanted : most;
    open->ahead_blocks = wanted > AHEAD_BLOCKS_MIN ? wanted : AHEAD_BLOCKS_MIN;
    return open->ahead_blocks;
}

// Blocks inside the file are never given back, so a stream there gets only a share of its length.
static uint64_t ahead_inside(uint64_t stream_blocks)
{
    uint64_t share = stream_blocks / AHEAD_INSIDE_SHARE;
    share -= share < AHEAD_BLOCKS_MIN ? share : AHEAD_BLOCKS_MIN; // the caller rounds up
    return share < AHEAD_BLOCKS_MAX ? share : AHEAD_BLOCKS_MAX;
}

bool writing_takes_spare(const struct writing *w)
{
    return w->open->receipts != NULL && !w->is_growing;
}

void writing_provide_early(struct writing *w)
{
    if (w->early_ticket == 0)
        w->early_ticket = spare_blocks_provide_early(&w->inode, w->open);
}

static int allocate(struct writing *w, uint64_t block, uint64_t wanted, uint64_t *allocated)
{
    struct open_inode *open = w->open;
    struct extent spare;
    *allocated = 0;
    if (!writing_takes_spare(w))
        return file_blocks_allocate(&w->inode, block, wanted, allocated);
    uint64_t owed_ticket = open->owed_ticket;
    int result = spare_blocks_provide_batch(&w->inode, open, &spare);
    if (result != 0)
        return result;
    open_inode_note_aside(open);
    spare.block_count = spare.block_count < wanted ? spare.block_count : wanted;
    spare_blocks_note_use(open, &spare);
    // Each block may get a record, which the next worker would place by itself.
    bool is_covered = spare_blocks_cover(&w->inode, open, 2 * spare.block_count);
    if (!SABOTAGE(receipt_for_unowned))
        owed_ticket = open->owed_ticket;
    result = spare_blocks_place(&w->inode, &spare, block);
    if (is_covered)
        open->owed_ticket = owed_ticket;
    if (result != 0)
        return result;
    if (block != open->placed_end)
        open->placed_first = block;
    open->placed_end = block + spare.block_count;
    *allocated = spare.block_count;
    writing_provide_early(w);
    return 0;
}

// What to allocate for `needed` blocks at the start of a hole.
static uint64_t blocks_ahead(struct writing *w, uint64_t block, uint64_t needed, uint64_t hole)
{
    struct open_inode *open = w->open;
    uint64_t wanted = needed;
    if (w->is_growing ? is_short(open) : !may_guess_inside(open))
        return needed;
    bool goes_on = w->offset == open->next_offset && w->offset > 0 && !writing_takes_spare(w);
    if (goes_on && w->is_growing) {
        wanted = writing_next_ahead(open);
    } else if (w->offset == w->size && open_inode_has_rivals(open)) {
        // Nodes that append in turn would each allocate single blocks in their own groups. What is
        // left over stays with the file once the lock has gone, so it is little.
        uint64_t share = w->size / BLOCK_BYTES / AHEAD_SHARED_SHARE;
        wanted = needed + (share < AHEAD_BLOCKS_MIN ? share : AHEAD_BLOCKS_MIN);
    } else if (!w->is_growing) {
        // Inside the file, up to a multiple: what is written next to it later finds its place.
        uint64_t size_blocks = w->size / BLOCK_BYTES;
        uint64_t last = block;
        if (goes_on)
            last += needed - 1 + ahead_inside((w->offset - open->stream_offset) / BLOCK_BYTES);
        else if (writing_takes_spare(w) &&
                 block == open->placed_end) // I/O threads wrote the stream
            last += ahead_inside(block - open->placed_first);
        uint64_t end = (last / AHEAD_BLOCKS_MIN + 1) * AHEAD_BLOCKS_MIN;
        wanted = (end < size_blocks ? end : size_blocks) - block;
    }
    if (wanted < needed || wanted > FORMAT_BLOCK_COUNT_MAX)
        wanted = needed;
    return wanted < hole ? wanted : hole;
}

static void note_ahead(struct writing *w, uint64_t first, uint64_t end)
{
    if (end > w->end_block || (w->is_whole && w->is_growing)) // such a write may still fail
        open_inode_note_ahead(w->open, first, end);
}

// A write in the middle of a hole takes what stands before it, too, from a multiple on: a file that
// is written at random has runs of that length in the end, and not one for each write. 0 also if
// there is nothing before it, or no space for so much; then `*allocated` is 0.
static int fill_before(struct writing *w, const struct extent *hole, uint64_t *allocated)
{
    uint64_t first = hole->file_block / AHEAD_BLOCKS_MIN * AHEAD_BLOCKS_MIN, behind;
    bool goes_on = w->is_growing || w->offset == w->open->next_offset;
    *allocated = 0;
    if (goes_on || first == hole->file_block || !may_guess_inside(w->open))
        return 0;
    int result = extent_map_end(&w->inode, first, hole->file_block, &behind);
    if (result != 0 || behind >= hole->file_block)
        return result;
    uint64_t before = hole->file_block - behind;
    uint64_t wanted = blocks_ahead(w, hole->file_block, 1, hole->block_count) + before;
    result = allocate(w, behind, wanted, allocated);
    return result == -ENOSPC || result == -EDQUOT ? 0 : result;
}

static int fill_hole(struct writing *w, const struct extent *hole)
{
    uint64_t block = hole->file_block, allocated;
    uint64_t needed = w->end_block - block;
    if (needed > hole->block_count)
        needed = hole->block_count;
    uint64_t wanted = blocks_ahead(w, block, needed, hole->block_count);
    int result = allocate(w, block, wanted, &allocated);
    // Of what its owners may still have, all is for this write.
    while (result == -EDQUOT && wanted > 1) {
        wanted = wanted > needed ? needed : wanted / 2;
        result = allocate(w, block, wanted, &allocated);
    }
    if (result == 0)
        note_ahead(w, block, block + allocated);
    return result;
}

static void take_run(struct writing *w, const struct extent *run)
{
    CHECK(w->run_count < RUNS_MAX);
    w->runs[w->run_count] = *run;
    uint64_t left = w->end_block - run->file_block;
    if (run->block_count > left)
        w->runs[w->run_count].block_count = left;
    w->run_count++;
}

// The volume is full behind the runs so far, or a quota used up.
static int shorten(struct writing *w, uint64_t end_block, int error)
{
    if (end_block * BLOCK_BYTES <= w->offset || (error != 0 && w->is_whole))
        return error;
    w->end_block = end_block;
    w->length = end_block * BLOCK_BYTES - w->offset;
    return 0;
}

bool writing_should_fill(struct writing *w)
{
    w->fills_gaps =
        !w->has_failed_to_fill && copy_on_write_should_fill(&w->inode, w->open, w->first_block);
    return w->fills_gaps;
}

int writing_map_blocks(struct writing *w, bool *is_shared)
{
    *is_shared = w->fills_gaps = false;
    w->run_count = 0;
    for (uint64_t block = w->first_block; block < w->end_block;) {
        struct extent run;
        int result = file_map_lookup(&w->inode, w->open, block, &run);
        if (result == 0 && run.state == EXTENT_HOLE) {
            uint64_t allocated;
            *is_shared = block == w->first_block && writing_should_fill(w);
            if (*is_shared)
                return 0;
            result = fill_before(w, &run, &allocated);
            if (result == 0 && allocated == 0)
                result = fill_hole(w, &run);
            if (result == -ENOSPC || result == -EDQUOT)
                return shorten(w, block, result);
            if (result == 0)
                continue;
        }
        if (result == 0 && run.state == EXTENT_UNWRITTEN_RUN && run.is_frozen &&
            !SABOTAGE(space_writes_in_shared_leaf))
            result = map_debts_own_leaf(&w->inode, block, false); // rule 94
        if (result == 0 && run.is_shared)
            result = copy_on_write_claim(&w->inode, w->open, &run);
        if (result != 0)
            return result;
        if (run.is_shared) {
            *is_shared = block == w->first_block;
            return *is_shared ? 0 : shorten(w, block, 0);
        }
        take_run(w, &run);
        block += w->runs[w->run_count - 1].block_count;
    }
    return 0;
}
