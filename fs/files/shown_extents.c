// SPDX-License-Identifier: Apache-2.0
#include "fs/files/shown_extents.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/files/file_map.h"
#include "fs/files/open_inode.h"
#include "fs/structures/extent_leaf.h"
#include "fs/volume/volume.h"

enum {
    SMALL_LEAVES = 80,    // hold SHOWN_EXTENTS_MAX even if they are half full
    MEDIUM_LEAVES = 400,  // random requests soon need all of so few
    AHEAD_EXTENTS = 1000, // of a sequential request, or in such a map
    GAP_EXTENTS = 8,      // between two ranges that one change of the grant renews
};

struct collection {
    struct shown_extents *shown;
    const struct pending_copies *copies;
    uint64_t first, end;
    uint64_t reached; // behind the last run seen
    size_t seen, seen_max, capacity;
};

bool shown_extents_include_written(const struct open_inode *open)
{
    return open->receipts == NULL || SABOTAGE(receipt_shown_to_lanes);
}

static struct open_inode *for_lanes(struct open_inode *open)
{
    return shown_extents_include_written(open) ? open : NULL;
}

static size_t count_max(const struct open_inode *open)
{
    uint32_t most = open->volume->options.shown_extents;
    return most != 0 ? most : SHOWN_EXTENTS_MAX;
}

static void append(struct collection *collection, const struct extent *run, bool is_read_only)
{
    struct shown_extents *shown = collection->shown;
    if (shown->count == collection->capacity) {
        collection->capacity = MAX(16, collection->capacity * 2);
        shown->extents =
            memory_resize(shown->extents, collection->capacity, sizeof(shown->extents[0]));
    }
    shown->extents[shown->count++] = (struct pass_extent){run->file_block, run->volume_block,
                                                          run->block_count, is_read_only, false};
}

// A pending copy is shown in place of the shared blocks, and is read-only as they are.
static bool collect_run(void *context, const struct extent *run)
{
    struct collection *collection = context;
    struct extent part;
    for (uint64_t done = 0; run->state == EXTENT_WRITTEN_RUN && done < run->block_count;
         done += part.block_count) {
        part = *run;
        part.file_block += done;
        part.volume_block += done;
        part.block_count -= done;
        pending_copies_overlay(collection->copies, &part);
        append(collection, &part, run->is_shared);
    }
    collection->reached = extent_end(run);
    collection->seen += extent_weight(run);
    collection->shown->is_partial =
        collection->seen >= collection->seen_max || collection->reached >= collection->end;
    return !collection->shown->is_partial;
}

static int collect(struct open_inode *open, struct inode *inode, struct collection *collection)
{
    uint64_t changes;
    int result;
    collection->copies = &open->copies;
    do { // a write that holds no lock may end while we collect
        changes = open->written_changes;
        collection->shown->count = collection->seen = 0;
        result =
            file_map_iterate(inode, for_lanes(open), collection->first, collect_run, collection);
    } while (result == 0 && changes != open->written_changes);
    return result;
}

int shown_extents_collect(struct open_inode *open, struct inode *inode, struct shown_extents *shown)
{
    struct collection collection = {.shown = shown, .end = UINT64_MAX, .seen_max = count_max(open)};
    struct extent_leaf leaf;
    int result = extent_leaf_find(inode, 0, &leaf);
    *shown = (struct shown_extents){.is_partial = result != 0 || leaf.leaf_count > SMALL_LEAVES};
    return shown->is_partial ? result : collect(open, inode, &collection);
}

// `*block` is written, and is moved behind what was shown.
static int show_around(struct open_inode *open, struct inode *inode, bool is_sequential,
                       uint64_t *block)
{
    struct shown_extents shown = {0};
    struct collection collection = {.shown = &shown,
                                    .first = *block,
                                    .end = UINT64_MAX,
                                    .seen_max = MIN(count_max(open), AHEAD_EXTENTS)};
    struct extent_leaf leaf;
    int result = extent_leaf_find(inode, *block, &leaf);
    if (result != 0)
        return result;
    if (!is_sequential && leaf.leaf_count > MEDIUM_LEAVES) {
        collection.first = MIN(leaf.first_block, *block);
        collection.end = MAX(leaf.last_block, *block) + 1;
        collection.seen_max = SHOWN_EXTENTS_MAX;
    }
    result = collect(open, inode, &collection);
    if (result == 0 && shown.count > 0)
        pass_fill(&open->pass, shown.extents, shown.count);
    free(shown.extents);
    *block = MAX(*block + 1, collection.reached);
    return result;
}

static bool follows_shown(const struct pass *pass, uint64_t block)
{
    uint64_t before = block - 1;
    return block > 0 && !pass_lacks(pass, &before, block);
}

int shown_extents_add(struct open_inode *open, struct inode *inode, uint64_t block, uint64_t end)
{
    bool has_shown = false;
    int result = 0;
    end = MIN(end, EXTENT_FILE_BLOCKS);
    while (result == 0 && pass_lacks(&open->pass, &block, end)) {
        struct extent run;
        result = file_map_lookup(inode, for_lanes(open), block, &run);
        if (result == 0 && run.state != EXTENT_WRITTEN_RUN) {
            block += run.block_count;
        } else if (result == 0) {
            result =
                show_around(open, inode, !has_shown && follows_shown(&open->pass, block), &block);
            has_shown = true;
        }
    }
    return result;
}

// A collection that follows the ranges for as long as they lie near each other.
struct renewal {
    struct collection collection; // first
    const struct written_ranges *ranges;
    size_t next;       // the first range that is not collected to its end
    size_t kept_count; // of the extents, up to the last one that touches a range
    unsigned gap;
};

static bool renew_run(void *context, const struct extent *run)
{
    struct renewal *renewal = context;
    const struct written_range *ranges = renewal->ranges->ranges;
    bool has_room = collect_run(&renewal->collection, run);
    bool touches = extent_end(run) > ranges[renewal->next].file_block;
    renewal->gap = touches ? 0 : renewal->gap + extent_weight(run);
    if (touches)
        renewal->kept_count = renewal->collection.shown->count;
    while (renewal->next < renewal->ranges->count &&
           ranges[renewal->next].file_block + ranges[renewal->next].block_count <= extent_end(run))
        renewal->next++;
    return has_room && renewal->gap <= GAP_EXTENTS && renewal->next < renewal->ranges->count;
}

// No write is under way, because the flush has waited for them.
int shown_extents_renew(struct open_inode *open, struct inode *inode,
                        const struct written_ranges *ranges)
{
    struct shown_extents shown = {0};
    struct renewal renewal = {
        {.shown = &shown, .copies = &open->copies, .end = UINT64_MAX, .seen_max = AHEAD_EXTENTS},
        .ranges = ranges};
    int result = 0;
    while (result == 0 && renewal.next < ranges->count) {
        uint64_t first = MAX(ranges->ranges[renewal.next].file_block, renewal.collection.reached);
        shown.count = renewal.collection.seen = renewal.kept_count = renewal.gap = 0;
        result = file_map_iterate(inode, NULL, first, renew_run, &renewal);
        if (result == 0 && renewal.kept_count > 0)
            pass_fill(&open->pass, shown.extents, renewal.kept_count);
        if (renewal.collection.reached <= first) // the map has ended
            break;
    }
    free(shown.extents);
    return result;
}
