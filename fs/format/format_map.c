// SPDX-License-Identifier: Apache-2.0
#include "fs/format/format_map.h"

#include <string.h>

#include "base/check.h"
#include "base/error.h"

static int fail(const char **reason, const char *sentence)
{
    *reason = sentence;
    return -ERROR_CORRUPT_TREE;
}

// An unwritten extent gives a run of no blocks.
static int run_of_item(const struct format_node *node, unsigned index, const struct geometry *g,
                       struct format_map_run *run, const char **reason)
{
    if (node->level > 0) {
        *run = (struct format_map_run){format_node_child(node, index) & ~MAP_CHILD_MARKS, 1};
        return geometry_is_data_range(g, run->start_block, 1)
                   ? 0
                   : fail(reason, "a tree node is outside the allocation groups");
    }
    struct format_item item = format_node_item(node, index);
    struct format_extent extent;
    if (item.key.kind != ITEM_EXTENT || item.key.major >= FORMAT_FILE_SPARE_BLOCK)
        return fail(reason, "unexpected item in an extent map");
    int result = format_extent_decode(&item, g, &extent, reason);
    if (result != 0)
        return result;
    bool is_written = (extent.flags & EXTENT_UNWRITTEN) == 0;
    *run = (struct format_map_run){extent.start_block, is_written ? extent.block_count : 0};
    return 0;
}

static bool is_before(struct format_map_run a, struct format_map_run b)
{
    return a.start_block != b.start_block ? a.start_block < b.start_block
                                          : a.block_count < b.block_count;
}

static void insert(struct format_map_runs *runs, struct format_map_run run)
{
    CHECK(runs->count < FORMAT_MAP_RUNS_MAX);
    unsigned at = runs->count++;
    for (; at > 0 && is_before(run, runs->all[at - 1]); at--)
        runs->all[at] = runs->all[at - 1];
    runs->all[at] = run;
    runs->block_count += run.block_count;
}

// A group's header lies between the runs of two groups, so those are never joined.
static void join(struct format_map_runs *runs)
{
    unsigned last = 0;
    for (unsigned i = 1; i < runs->count; i++) {
        if (runs->all[last].start_block + runs->all[last].block_count == runs->all[i].start_block)
            runs->all[last].block_count += runs->all[i].block_count;
        else
            runs->all[++last] = runs->all[i];
    }
    runs->count = runs->count > 0 ? last + 1 : 0;
}

int format_map_runs(const struct format_node *node, const struct geometry *g,
                    struct format_map_runs *runs, const char **reason)
{
    runs->count = 0;
    runs->block_count = 0;
    for (unsigned i = 0; i < node->item_count; i++) {
        struct format_map_run run;
        int result = run_of_item(node, i, g, &run, reason);
        if (result != 0)
            return result;
        if (run.block_count > 0)
            insert(runs, run);
    }
    join(runs);
    return 0;
}

int format_debt_decode(const struct format_item *item, const struct geometry *g,
                       struct format_debt *debt, const char **reason)
{
    struct debt_disk disk;
    if (item->length != sizeof(disk) || item->key.minor != 0 || item->key.major > INT64_MAX)
        return fail(reason, "malformed debt item");
    memcpy(&disk, item->value, sizeof(disk));
    *debt = (struct format_debt){
        .sequence = item->key.major,
        .node = le64_get(disk.node),
        .paid_blocks = le64_get(disk.paid_blocks),
        .past_block = le64_get(disk.past_block),
    };
    if (!geometry_is_data_range(g, debt->node, 1))
        return fail(reason, "a tree node is outside the allocation groups");
    // Half of the places must be left for the extents that follow.
    uint64_t past_max = (FORMAT_FILE_PAST_BLOCK + FORMAT_FILE_BLOCKS_END) / 2;
    if (debt->past_block < FORMAT_FILE_PAST_BLOCK || debt->past_block > past_max)
        return fail(reason, "a position in the extent map is out of range");
    return 0;
}
