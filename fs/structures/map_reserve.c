// SPDX-License-Identifier: Apache-2.0
// The reserve is recorded in the very tree that draws on it. So blocks are first drawn in memory,
// from the end, and their items are shortened after the change, which needs no node.
#include "fs/structures/map_reserve.h"

#include <errno.h>
#include <sys/param.h>

#include "base/error.h"
#include "fs/format/format_map.h"
#include "fs/structures/extent_map.h"
#include "fs/structures/transaction.h"

enum {
    // A node that was split or merged takes more than this many items before it is split again.
    ITEMS_BETWEEN_SPLITS = 16,
    // Leaves of the spare and past blocks, their parents, and a root that overflows.
    OTHER_NODES = 16,
    LEAVES_OF_A_PLACE = 2,
    COUNTED_LEVELS_MAX = 3, // of a map tree whose inner nodes are few enough to be read
};

struct map_reserve_draw {
    struct inode *inode;
    struct extent_removal last; // runs of the reserve, the last one first
    uint64_t drawn_count;
    int (*change)(struct transaction *t, void *context);
    void *context;
};

int map_reserve_find(struct inode *inode, uint64_t *block_count, uint64_t *end)
{
    struct extent first;
    *block_count = 0;
    int result = extent_map_end(inode, FORMAT_FILE_RESERVE_BLOCK, FORMAT_FILE_PAST_BLOCK, end);
    if (result != 0 || *end == FORMAT_FILE_RESERVE_BLOCK)
        return result;
    result = extent_map_find(inode, FORMAT_FILE_RESERVE_BLOCK, &first);
    if (result == 0)
        *block_count = *end - first.file_block;
    return result;
}

// Each node on the way to a place may be copied, with a debt, and then split.
static uint64_t need_of_map_tree(const struct inode *inode, uint64_t place_count,
                                 uint64_t nodes_max)
{
    uint64_t nodes = 0, on_level = 1;
    for (unsigned level = 0; level < tree_level(&inode->map); level++) {
        nodes += on_level;
        on_level = MIN(on_level * FORMAT_MAP_RUNS_MAX, place_count * LEAVES_OF_A_PLACE);
    }
    nodes = MIN(nodes, nodes_max);
    return 2 * nodes + nodes / ITEMS_BETWEEN_SPLITS + OTHER_NODES;
}

// Every node on the way to a place may be full already.
static uint64_t need_within(const struct inode *inode, uint64_t place_count, uint64_t item_count,
                            uint64_t nodes_max)
{
    uint64_t levels = MAX(tree_level(&inode->tree), 1);
    uint64_t on_ways = inode_has_map_tree(inode) ? need_of_map_tree(inode, place_count, nodes_max)
                                                 : place_count * LEAVES_OF_A_PLACE * levels;
    return on_ways + item_count / ITEMS_BETWEEN_SPLITS + OTHER_NODES;
}

uint64_t map_reserve_need(const struct inode *inode, uint64_t place_count, uint64_t item_count)
{
    return need_within(inode, place_count, item_count, UINT64_MAX);
}

int map_reserve_count_need(struct inode *inode, uint64_t place_count, uint64_t item_count,
                           uint64_t *need)
{
    uint64_t nodes = UINT64_MAX;
    int result =
        tree_level(&inode->map) <= COUNTED_LEVELS_MAX ? tree_count_nodes(&inode->map, &nodes) : 0;
    *need = need_within(inode, place_count, item_count, nodes);
    return result;
}

bool map_reserve_draw_block(struct map_reserve_draw *draw, uint64_t *block)
{
    uint64_t skipped = draw->drawn_count;
    for (unsigned i = 0; i < draw->last.count; i++) {
        const struct extent *run = &draw->last.runs[i];
        if (skipped < run->block_count) {
            *block = run->volume_block + run->block_count - 1 - skipped;
            draw->drawn_count++;
            return true;
        }
        skipped -= run->block_count;
    }
    return false;
}

static int remove_drawn(const struct map_reserve_draw *draw, struct journal_handle *handle)
{
    struct extent_removal drawn = {.count = 0};
    for (uint64_t left = draw->drawn_count; left > 0; drawn.count++) {
        struct extent *run = &drawn.runs[drawn.count];
        *run = draw->last.runs[drawn.count];
        uint64_t kept = run->block_count - MIN(left, run->block_count);
        run->file_block += kept;
        run->volume_block += kept;
        run->block_count -= kept;
        left -= run->block_count;
    }
    return extent_map_remove(draw->inode, handle, &drawn);
}

static int change_and_draw(struct transaction *t, void *context)
{
    struct map_reserve_draw *draw = context;
    draw->drawn_count = 0;
    draw->inode->draw = draw;
    int result = draw->change(t, draw->context);
    draw->inode->draw = NULL;
    return result != 0 ? result : remove_drawn(draw, t->handle);
}

// The write-intent records of older releases have no reserve, and then the margins must serve.
static int run_drawing(struct transaction *t, struct map_reserve_draw *draw)
{
    int result = extent_map_plan_removal(draw->inode, FORMAT_FILE_RESERVE_BLOCK,
                                         FORMAT_FILE_PAST_BLOCK - FORMAT_FILE_RESERVE_BLOCK,
                                         EXTENT_MAP_STEP_MAX, &draw->last);
    if (result != 0)
        return result;
    allocator_allow_margin(&t->space);
    transaction_add_credits(t, extent_map_remove_cost(draw->inode, draw->last.count).credits);
    return transaction_run(t, change_and_draw, draw);
}

int map_reserve_run(struct transaction *t, struct inode *inode,
                    int (*change)(struct transaction *t, void *context), void *context)
{
    struct map_reserve_draw draw = {.inode = inode, .change = change, .context = context};
    t->is_owed = true;
    struct transaction drawing = *t;
    struct allocator_patience patience = {.level = 0};
    allocator_set_optional(&t->space);
    allocator_set_impatient(&t->space, &patience);
    int result = transaction_run(t, change, context);
    bool lacks_room = result == -ENOSPC || result == -ERROR_JOURNAL_FULL || result == -EINPROGRESS;
    return lacks_room ? run_drawing(&drawing, &draw) : result;
}
