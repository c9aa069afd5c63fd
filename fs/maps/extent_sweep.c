// SPDX-License-Identifier: Apache-2.0
#include "fs/maps/extent_sweep.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/memory.h"
#include "base/sort.h"
#include "fs/maps/run_removal.h"
#include "fs/maps/work_slice.h"
#include "fs/volume/volume.h"

enum { GATHERED_AT_ONCE = 1024, BATCH_RUNS = 8 * GATHERED_AT_ONCE };

void extent_sweep_end(struct extent_sweep *sweep)
{
    free(sweep->runs);
    *sweep = (struct extent_sweep){.runs = NULL};
}

// --- the batch -----------------------------------------------------------------------------------

struct gathering {
    struct extent_sweep *sweep;
    uint64_t end;
    size_t count_max;
};

// Past extents are merged across the end of those that may go.
static uint64_t count_below(const struct extent *extent, uint64_t end)
{
    return end > FORMAT_FILE_PAST_BLOCK ? MIN(extent->block_count, end - extent->file_block)
                                        : extent->block_count;
}

static bool gather_extent(void *context, const struct extent *extent)
{
    struct gathering *gathering = context;
    struct extent_sweep *sweep = gathering->sweep;
    sweep->runs[sweep->count] = *extent;
    sweep->runs[sweep->count++].block_count = count_below(extent, gathering->end);
    sweep->gathered_end = extent->file_block + 1;
    return sweep->count < gathering->count_max;
}

static int by_address(const void *a, const void *b)
{
    const struct extent *x = a, *y = b;
    if (x->volume_block != y->volume_block)
        return x->volume_block < y->volume_block ? -1 : 1;
    return x->file_block < y->file_block ? -1 : x->file_block > y->file_block;
}

static int gather(struct extent_sweep *sweep, struct inode *inode, uint64_t first, uint64_t end)
{
    size_t sorted_count = sweep->count;
    struct gathering gathering = {sweep, end, sorted_count + GATHERED_AT_ONCE};
    sweep->runs = memory_resize(sweep->runs, gathering.count_max, sizeof(*sweep->runs));
    int result = extent_map_iterate_from(inode, MAX(first, sweep->gathered_end), end, gather_extent,
                                         &gathering);
    sweep->is_gathered = sweep->count < gathering.count_max || sweep->count == BATCH_RUNS;
    sort_appended(sweep->runs, sorted_count, sweep->count, sizeof(*sweep->runs), by_address);
    return result;
}

// The runs of one transaction lie in one group.
static unsigned count_next(const struct extent_sweep *sweep, const struct geometry *g)
{
    const struct extent *runs = sweep->runs + sweep->next;
    unsigned count = 0;
    while (count < MIN(sweep->count - sweep->next, EXTENT_MAP_STEP_MAX) &&
           geometry_is_same_ag(g, runs[0].volume_block, runs[count].volume_block))
        count++;
    return count;
}

void extent_sweep_look_ahead(const struct extent_sweep *sweep, const struct geometry *g,
                             struct counted_blocks *blocks)
{
    blocks->count = sweep->is_gathered ? count_next(sweep, g) : 0;
    for (unsigned i = 0; i < blocks->count; i++) {
        const struct extent *run = &sweep->runs[sweep->next + i];
        blocks->all[i] = run->volume_block + run->block_count - 1;
    }
}

// --- removing ------------------------------------------------------------------------------------

// Up to the first run that is no longer what it was when it was gathered.
static int plan(const struct extent_sweep *sweep, struct inode *inode, uint64_t end,
                struct extent_removal *removal)
{
    unsigned count = count_next(sweep, &inode->volume->geometry);
    for (removal->count = 0; removal->count < count; removal->count++) {
        const struct extent *run = &sweep->runs[sweep->next + removal->count];
        struct extent *now = &removal->runs[removal->count];
        int result = extent_map_find(inode, run->file_block, now);
        if (result != 0)
            return result == -ENOENT ? 0 : result;
        if (now->file_block != run->file_block || now->file_block >= end ||
            now->volume_block != run->volume_block || count_below(now, end) < run->block_count)
            break;
        now->block_count = run->block_count;
    }
    return 0;
}

static int remove_next(struct extent_sweep *sweep, struct inode *inode, uint64_t end)
{
    struct extent_removal removal = {.has_more = false};
    int result = plan(sweep, inode, end, &removal);
    if (result == 0 && removal.count > 0)
        result = run_removal_of_scattered(inode, &removal);
    if (result != 0 && result != -ENOSPC)
        return result;
    if (result == -ENOSPC || removal.count == 0) {
        sweep->lacks_space |= result == -ENOSPC;
        sweep->next++;
        return 0;
    }
    sweep->has_removed = true;
    sweep->next += removal.count - removal.has_more;
    if (removal.has_more)
        sweep->runs[sweep->next].block_count -= removal.runs[removal.count - 1].block_count;
    return 0;
}

int extent_sweep_step(struct extent_sweep *sweep, struct inode *inode, uint64_t first, uint64_t end)
{
    if (!sweep->is_gathered)
        return gather(sweep, inode, first, end);
    return sweep->next < sweep->count ? remove_next(sweep, inode, end) : -ENOENT;
}

// A batch is repeated as long as it gets on, because what it frees may be the node that it lacks.
int extent_sweep_all(struct inode *inode, uint64_t first, uint64_t end, bool *has_removed)
{
    int result = -ENOENT, refusal = 0;
    while (result == -ENOENT && first < end) {
        struct extent_sweep sweep = {.runs = NULL};
        while ((result = extent_sweep_step(&sweep, inode, first, end)) == 0 &&
               (sweep.count == 0 || (result = work_slice_pause(inode, sweep.has_removed)) == 0))
            continue;
        if (sweep.lacks_space && !sweep.has_removed)
            refusal = -ENOSPC;
        if (!sweep.lacks_space || !sweep.has_removed)
            first = sweep.count == BATCH_RUNS ? sweep.gathered_end : end;
        *has_removed |= sweep.has_removed;
        extent_sweep_end(&sweep);
    }
    return result == -ENOENT ? refusal : result;
}
