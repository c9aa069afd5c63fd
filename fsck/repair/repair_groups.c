// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "fs/format/spread_copies.h"
#include "fsck/repair/repair.h"
#include "fsck/repair/tree_build.h"

// Blocks held back for the growth of the group's trees; room for a few more that turn out not to be
// needed as nodes.
enum { RESERVE_WANTED = 24 };

// --- blocks for the new tree -----------------------------------------------------------------

struct node_blocks {
    uint64_t *blocks; // single blocks that nothing refers to, ascending
    size_t count, used;
};

static void deinit_node_blocks(struct node_blocks *nodes)
{
    free(nodes->blocks);
}

static void add_node_blocks(const struct check *check, uint32_t ag, size_t wanted,
                            bool (*keeps)(const struct space_run *run), struct node_blocks *nodes)
{
    struct space_gaps gaps;
    uint64_t first = geometry_ag_first_block(&check->geometry, ag);
    nodes->count = 0;
    space_gaps_find(&check->space, ag, keeps, &gaps);
    for (uint32_t i = 0; i < gaps.count; i++) {
        for (uint32_t k = 0; k < gaps.gaps[i].count && nodes->count < wanted; k++)
            nodes->blocks[nodes->count++] = first + gaps.gaps[i].start + k;
    }
    space_gaps_deinit(&gaps);
}

// At most `wanted`; fewer if the group is that full. The nodes of its old trees are overwritten
// only if it has nothing else: a repair that is cut off then leaves damaged trees, which the next
// one builds from the files again.
static void find_node_blocks(const struct check *check, uint32_t ag, size_t wanted,
                             struct node_blocks *nodes)
{
    *nodes = (struct node_blocks){.blocks = calloc(wanted + 1, sizeof(uint64_t))};
    CHECK(nodes->blocks != NULL);
    add_node_blocks(check, ag, wanted, space_run_is_referenced, nodes);
    if (nodes->count + RESERVE_WANTED < wanted)
        add_node_blocks(check, ag, wanted, space_run_stays, nodes);
}

// --- free extents ----------------------------------------------------------------------------

static void add_free(struct tree_build_items *items, uint64_t block, uint64_t count)
{
    struct format_key key = {.kind = ITEM_FREE, .major = block};
    struct free_disk value = {.block_count = le64_make(count)};
    if (count > 0)
        tree_build_items_add(items, &key, &value, sizeof(value));
}

// All that is free when the repair is done, without `taken`; returns how many blocks.
static uint64_t list_free(const struct check *check, uint32_t ag, const struct node_blocks *taken,
                          struct tree_build_items *items)
{
    struct space_gaps gaps;
    uint64_t first = geometry_ag_first_block(&check->geometry, ag), total = 0;
    size_t next = 0;
    tree_build_items_init(items);
    space_gaps_find(&check->space, ag, space_run_stays, &gaps);
    for (uint32_t i = 0; i < gaps.count; i++) {
        uint64_t start = first + gaps.gaps[i].start, end = start + gaps.gaps[i].count;
        for (; next < taken->count && taken->blocks[next] < end; next++) {
            add_free(items, start, taken->blocks[next] - start);
            total += taken->blocks[next] - start;
            start = taken->blocks[next] + 1;
        }
        add_free(items, start, end - start);
        total += end - start;
    }
    space_gaps_deinit(&gaps);
    return total;
}

// --- shared extents --------------------------------------------------------------------------

static void list_references(const struct check *check, uint32_t ag, struct tree_build_items *items)
{
    struct reference_runs runs;
    uint64_t first = geometry_ag_first_block(&check->geometry, ag);
    tree_build_items_init(items);
    reference_runs_of_files(&check->space.groups[ag], &runs);
    for (uint32_t i = 0; i < runs.count; i++) {
        struct format_key key = {.kind = ITEM_REFERENCE, .major = first + runs.runs[i].start};
        struct reference_disk value = {.block_count = le64_make(runs.runs[i].count),
                                       .count = le64_make(runs.runs[i].owners)};
        tree_build_items_add(items, &key, &value, sizeof(value));
    }
    reference_runs_deinit(&runs);
}

// --- writing ---------------------------------------------------------------------------------

struct group_build {
    struct check *check;
    uint32_t ag;
    struct node_blocks nodes;
    struct node_blocks *borrowed; // for the reference tree; none: it takes the group's
    struct node_blocks *source;   // of the tree that is being built
    bool keeps_first; // of `nodes`: for the reserve's first entry, where a spread copy is stored
};

static int write_node(struct tree_build *build, struct tree_block_disk *disk, uint64_t *block)
{
    struct group_build *group = build->context;
    struct check *check = group->check;
    if (group->source->used == group->source->count)
        return -ENOSPC;
    *block = group->source->blocks[group->source->used++];
    struct block_expectation is = {
        .format_id = check->geometry.format_id,
        .address = *block,
        .owner = group->ag,
        .type = BLOCK_TYPE_TREE_NODE,
    };
    format_block_init(disk, &is);
    repair_write(check, *block, disk);
    return 0;
}

static void fill_header(const struct group_build *group, struct ag_header_disk *disk,
                        uint64_t free_count)
{
    const struct node_blocks *nodes = &group->nodes;
    size_t kept = group->keeps_first ? 1 : 0;
    size_t reserve_count = kept + nodes->count - nodes->used;
    CHECK(reserve_count <= AG_RESERVE_MAX);
    disk->free_block_count = le64_make(free_count);
    disk->reserve_count = le32_make((uint32_t)reserve_count);
    memset(disk->reserve, 0, sizeof(disk->reserve));
    for (size_t i = 0; i < reserve_count; i++)
        disk->reserve[i] = le64_make(nodes->blocks[i < kept ? 0 : nodes->used + i - kept]);
}

static int build_tree(struct group_build *group, void *root, size_t root_bytes,
                      struct tree_build_items *items)
{
    struct tree_build build = {
        .root = root,
        .root_bytes = root_bytes,
        .write_node = write_node,
        .context = group,
    };
    int result = tree_build_run(&build, items);
    tree_build_items_deinit(items);
    return result;
}

static int build_trees(struct group_build *group, struct ag_header_disk *disk)
{
    struct tree_build_items items;
    list_references(group->check, group->ag, &items);
    group->source = group->borrowed->count > 0 ? group->borrowed : &group->nodes;
    int result = build_tree(group, disk->reference_root, sizeof(disk->reference_root), &items);
    if (result != 0)
        return result;
    group->source = &group->nodes;
    uint64_t free_count = list_free(group->check, group->ag, &group->nodes, &items);
    result = build_tree(group, disk->free_root, sizeof(disk->free_root), &items);
    if (result == 0)
        fill_header(group, disk, free_count);
    return result;
}

static size_t reference_node_count(const struct check *check, uint32_t ag)
{
    struct tree_build_items items;
    list_references(check, ag, &items);
    size_t count =
        tree_build_node_count(&items, sizeof(((struct ag_header_disk *)0)->reference_root));
    tree_build_items_deinit(&items);
    return count;
}

// How many blocks to take out of the free ones: nodes for the trees as they are before these are
// taken (which makes that of the free ones smaller, if anything), and the reserve.
static size_t blocks_wanted(const struct check *check, uint32_t ag, bool borrows)
{
    struct tree_build_items items;
    struct node_blocks none = {.count = 0};
    list_free(check, ag, &none, &items);
    size_t nodes = tree_build_node_count(&items, sizeof(((struct ag_header_disk *)0)->free_root));
    tree_build_items_deinit(&items);
    return nodes + (borrows ? 0 : reference_node_count(check, ag)) + RESERVE_WANTED;
}

static int rebuild_group(struct check *check, uint32_t ag, struct node_blocks *borrowed)
{
    CLEANUP_FREE struct ag_header_disk *disk = malloc(sizeof(*disk));
    CHECK(disk != NULL);
    struct group_build group = {.check = check, .ag = ag, .borrowed = borrowed};
    format_ag_header_init(disk, &check->geometry, ag, 0);
    size_t wanted = blocks_wanted(check, ag, borrowed->count > 0);
    find_node_blocks(check, ag, wanted, &group.nodes);
    group.keeps_first = group.nodes.count > wanted - RESERVE_WANTED &&
                        spread_copy_is_place(&check->geometry, group.nodes.blocks[0]);
    group.nodes.used = group.keeps_first ? 1 : 0;
    int result = build_trees(&group, disk);
    deinit_node_blocks(&group.nodes);
    if (result < 0)
        return result;
    change_log_barrier(&check->changes);
    repair_write(check, geometry_ag_first_block(&check->geometry, ag), disk);
    return 0;
}

int repair_group_initialise(struct check *check, uint32_t ag)
{
    CLEANUP_FREE struct ag_header_disk *header = malloc(sizeof(*header));
    CLEANUP_FREE struct ag_map_disk *map = malloc(sizeof(*map));
    uint64_t map_block = FORMAT_AG_MAP_BLOCK + ag / AG_MAP_BITS_PER_BLOCK;
    uint32_t bit = ag % AG_MAP_BITS_PER_BLOCK;
    CHECK(header != NULL && map != NULL);
    int result = block_reader_read_verified(check->reader, BLOCK_TYPE_AG_MAP, map_block, 0, map);
    if (result < 0)
        return result;
    format_ag_header_init(header, &check->geometry, ag, 0);
    repair_write(check, geometry_ag_first_block(&check->geometry, ag), header);
    change_log_barrier(&check->changes);
    map->bits[bit / 8] |= (uint8_t)(1u << (bit % 8));
    repair_write(check, map_block, map);
    return 0;
}

// --- reference trees that do not fit in their group (rule 87) ----------------------------------

struct group_plan {
    bool is_planned;
    struct node_blocks borrowed;
};

// The old tree's nodes in other groups become free there, like those in its own. A tallied
// lender has them as a leak in the next round.
static void return_borrowed(struct check *check, uint32_t borrower)
{
    for (uint32_t ag = 0; ag < check->geometry.ag_count; ag++) {
        struct space_group *group = &check->space.groups[ag];
        for (uint32_t i = 0; i < group->run_count; i++) {
            struct space_run *run = &group->runs[i];
            if (space_run_use(run) != SPACE_LENT || space_run_owner(run) != borrower)
                continue;
            space_run_set_use(run, SPACE_FREE_TREE);
            group->needs_rebuild = true;
        }
    }
}

// The lender keeps what its own new trees take.
static void borrow_from(struct check *check, const struct group_plan *plans, uint32_t lender,
                        bool (*keeps)(const struct space_run *run), uint32_t borrower,
                        size_t wanted, struct node_blocks *borrowed)
{
    size_t kept = blocks_wanted(check, lender, plans[lender].borrowed.count > 0);
    size_t most = kept + wanted - borrowed->count;
    struct node_blocks found = {.blocks = memory_new(most * sizeof(uint64_t))};
    add_node_blocks(check, lender, most, keeps, &found);
    for (size_t i = kept; i < found.count; i++) {
        borrowed->blocks[borrowed->count++] = found.blocks[i];
        space_add(&check->space, found.blocks[i], 1, SPACE_LENT, borrower);
        check->space.groups[lender].needs_rebuild = true;
    }
    space_group_sort(&check->space.groups[lender]);
    deinit_node_blocks(&found);
}

static int borrow(struct check *check, struct group_plan *plans, uint32_t ag)
{
    bool (*const keeps[])(const struct space_run *run) = {space_run_is_referenced, space_run_stays};
    struct node_blocks *borrowed = &plans[ag].borrowed;
    size_t wanted = reference_node_count(check, ag);
    borrowed->blocks = memory_new((wanted + 1) * sizeof(uint64_t));
    for (size_t i = 0; i < sizeof(keeps) / sizeof(keeps[0]); i++) {
        for (uint32_t lender = 0; lender < check->geometry.ag_count; lender++) {
            if (borrowed->count < wanted && lender != ag &&
                check->space.groups[lender].is_initialised &&
                !check->space.groups[lender].is_tallied)
                borrow_from(check, plans, lender, keeps[i], ag, wanted, borrowed);
        }
    }
    if (borrowed->count > 0)
        check->geometry.feature_incompat |= FEATURE_INCOMPAT_BORROWING;
    return borrowed->count == wanted ? 0 : -ENOSPC;
}

static int plan_group(struct check *check, struct group_plan *plans, uint32_t ag)
{
    struct node_blocks own;
    plans[ag].is_planned = true;
    if (check->space.groups[ag].has_borrowed)
        return_borrowed(check, ag);
    size_t wanted = blocks_wanted(check, ag, false);
    find_node_blocks(check, ag, wanted, &own);
    bool fits = own.count + RESERVE_WANTED >= wanted;
    deinit_node_blocks(&own);
    return fits ? 0 : borrow(check, plans, ag);
}

static bool is_to_rebuild(const struct check *check, uint32_t ag)
{
    const struct space_group *group = &check->space.groups[ag];
    return group->needs_rebuild && group->is_initialised && !group->is_tallied;
}

// A lender is rebuilt too, and may itself have borrowed.
static int plan_groups(struct check *check, struct group_plan *plans)
{
    int result = 0;
    for (bool has_planned = true; has_planned && result == 0;) {
        has_planned = false;
        for (uint32_t ag = 0; ag < check->geometry.ag_count && result == 0; ag++) {
            if (!is_to_rebuild(check, ag) || plans[ag].is_planned)
                continue;
            result = plan_group(check, plans, ag);
            has_planned = true;
        }
    }
    return result;
}

int repair_groups(struct check *check)
{
    uint32_t count = check->geometry.ag_count;
    CLEANUP_FREE struct group_plan *plans = memory_new(count * sizeof(*plans));
    int result = plan_groups(check, plans);
    for (uint32_t ag = 0; ag < count; ag++) {
        if (result == 0 && is_to_rebuild(check, ag))
            result = rebuild_group(check, ag, &plans[ag].borrowed);
        deinit_node_blocks(&plans[ag].borrowed);
    }
    return result;
}
