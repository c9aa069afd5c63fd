// SPDX-License-Identifier: Apache-2.0
// Assumes replayed journals. Reads the map of initialised groups, and for each of those the header
// and its trees; a group that the map does not name is all free and never read (rule 16). Leaves in
// `space` what is free, reserved, or a node of the groups' own trees.
#include <stdlib.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "fs/check/passes/passes.h"
#include "fs/check/tree_walk.h"

typedef unsigned long long ull;

// --- the map ---------------------------------------------------------------------------------

static void take_map_bits(struct check *check, const struct ag_map_disk *disk, uint32_t index)
{
    uint64_t first = (uint64_t)index * AG_MAP_BITS_PER_BLOCK;
    for (uint64_t i = 0; i < AG_MAP_BITS_PER_BLOCK && first + i < check->geometry.ag_count; i++)
        check->space.groups[first + i].is_initialised = disk->bits[i / 8] >> (i % 8) & 1;
}

// Which groups of a lost map block are initialised nobody knows: they count as initialised and
// unreadable, so that their blocks are not called leaked.
static void give_up_map_bits(struct check *check, uint32_t index)
{
    uint64_t first = (uint64_t)index * AG_MAP_BITS_PER_BLOCK;
    for (uint64_t i = 0; i < AG_MAP_BITS_PER_BLOCK && first + i < check->geometry.ag_count; i++)
        check->space.groups[first + i].is_unreadable = true;
}

static void read_map_block(struct check *check, uint32_t index)
{
    CLEANUP_FREE struct ag_map_disk *disk = malloc(sizeof(*disk));
    CHECK(disk != NULL);
    const char *reason = NULL;
    uint64_t block = FORMAT_AG_MAP_BLOCK + index;
    int result = block_reader_read_verified(check->reader, BLOCK_TYPE_AG_MAP, block, 0, disk);
    if (result < 0)
        reason = error_text(result);
    else
        format_ag_map_check(disk, &check->geometry, index, &reason);
    if (reason != NULL)
        problem_report(&check->problems, PROBLEM_AG_MAP, block, "%s", reason);
    if (result < 0)
        give_up_map_bits(check, index);
    else
        take_map_bits(check, disk, index);
}

// --- the free tree ---------------------------------------------------------------------------

struct free_walk {
    uint32_t ag;
    uint64_t end_of_last; // of the free extent before
    uint64_t references_end;
    uint64_t found;
    bool may_borrow; // the tree that is being walked
    bool is_in_gap;  // free extents may be missing behind the last one
};

static void add_unknown(struct check *check, uint64_t first, uint64_t end)
{
    struct unknown_space *unknown = &check->unknown_space;
    if (check->online != NULL || first >= end)
        return;
    unknown->ranges = memory_resize(unknown->ranges, unknown->count + 1, sizeof(*unknown->ranges));
    unknown->ranges[unknown->count++] = (struct unknown_range){first, end};
}

static uint64_t group_end(const struct check *check, uint32_t ag)
{
    return geometry_ag_first_block(&check->geometry, ag) +
           geometry_ag_block_count(&check->geometry, ag);
}

// A missing extent may reach beyond the keys of its node, so a gap ends only at a known one.
static void end_gap(struct check *check, struct free_walk *walk, uint64_t end)
{
    uint64_t first = geometry_ag_first_block(&check->geometry, walk->ag);
    if (walk->is_in_gap)
        add_unknown(check, walk->end_of_last != 0 ? walk->end_of_last : first, end);
    walk->is_in_gap = false;
}

static void begin_gap(struct tree_walk *walk, uint64_t, int, const struct format_key *,
                      const struct format_key *)
{
    ((struct free_walk *)walk->context)->is_in_gap = true;
}

static bool is_in_group(const struct check *check, uint64_t block, uint32_t wanted)
{
    uint32_t ag;
    return geometry_ag_of_block(&check->geometry, block, &ag) && ag == wanted;
}

static bool take_node(struct tree_walk *walk, uint64_t block)
{
    struct check *check = walk->check;
    const struct free_walk *context = walk->context;
    uint32_t ag = context->ag;
    if (is_in_group(check, block, ag)) {
        space_add(&check->space, block, 1, SPACE_FREE_TREE, ag);
        return true;
    }
    check->space.groups[ag].has_borrowed = true;
    if (check->online == NULL) // else pass2_borrowed
        space_add(&check->space, block, 1, SPACE_LENT, ag);
    if (!context->may_borrow) {
        walk->is_damaged = true;
        problem_report(&check->problems, walk->problem, block,
                       "a tree node of group %u is outside the group", ag);
    }
    return true;
}

static const char *free_extent_broken(const struct check *check, const struct free_walk *walk,
                                      uint64_t block, uint64_t count)
{
    uint32_t ag;
    if (!geometry_is_data_range(&check->geometry, block, count) ||
        !geometry_ag_of_block(&check->geometry, block, &ag) || ag != walk->ag)
        return "the extent is outside the group";
    if (walk->end_of_last != 0 && block < walk->end_of_last)
        return "the extent overlaps the previous one";
    if (block == walk->end_of_last)
        return "the extent is not merged with the previous one";
    return NULL;
}

static bool take_free_item(struct tree_walk *walk, uint64_t block, const struct format_item *item)
{
    struct free_walk *free_walk = walk->context;
    struct check *check = walk->check;
    const char *reason = NULL;
    uint64_t count = 0, first = item->key.major;
    if (item->key.kind != ITEM_FREE)
        reason = "unexpected item type in the tree";
    else
        format_free_decode(item, &count, &reason);
    if (reason == NULL)
        reason = free_extent_broken(check, free_walk, first, count);
    if (reason != NULL) {
        walk->is_damaged = free_walk->is_in_gap = true;
        problem_report(&check->problems, PROBLEM_FREE_EXTENT, block,
                       "group %u, free extent at %llu: %s", free_walk->ag, (ull)first, reason);
        return true;
    }
    end_gap(check, free_walk, first);
    space_add(&check->space, first, count, SPACE_FREE, free_walk->ag);
    free_walk->end_of_last = first + count;
    free_walk->found += count;
    return true;
}

// --- shared blocks -------------------------------------------------------------------------------

static const char *reference_broken(const struct check *check, const struct free_walk *walk,
                                    const struct format_item *item, uint64_t *count,
                                    uint64_t *owners)
{
    const char *reason = NULL;
    uint32_t group;
    if (item->key.kind != ITEM_REFERENCE)
        return "unexpected item type in the tree";
    if (format_reference_decode(item, count, owners, &reason) < 0)
        return reason;
    if (!geometry_is_data_range(&check->geometry, item->key.major, *count) ||
        !geometry_ag_of_block(&check->geometry, item->key.major, &group) || group != walk->ag)
        return "the extent is outside the group";
    if (item->key.major < walk->references_end)
        return "the extent overlaps the previous one";
    return NULL;
}

static bool take_reference(struct tree_walk *walk, uint64_t block, const struct format_item *item)
{
    struct free_walk *context = walk->context;
    struct check *check = walk->check;
    uint64_t count = 0, owners = 0;
    const char *reason = reference_broken(check, context, item, &count, &owners);
    if (reason != NULL) {
        walk->is_damaged = true;
        problem_report(&check->problems, PROBLEM_REFERENCE, block, "group %u, at %llu: %s",
                       context->ag, (ull)item->key.major, reason);
    } else {
        space_add_reference(&check->space, context->ag, item->key.major, count, owners);
        context->references_end = item->key.major + count;
    }
    return true;
}

static struct tree_walk reference_walk(struct check *check, const struct ag_header_disk *disk,
                                       uint32_t ag)
{
    return (struct tree_walk){
        .check = check,
        .root_block = geometry_ag_first_block(&check->geometry, ag),
        .area = disk->reference_root,
        .area_bytes = sizeof(disk->reference_root),
        .owner = ag,
        .problem = PROBLEM_REFERENCE_TREE,
    };
}

static void walk_trees(struct check *check, const struct ag_header_disk *disk, uint32_t ag,
                       struct free_walk *context)
{
    uint64_t header = geometry_ag_first_block(&check->geometry, ag);
    struct tree_walk free_tree = {
        .check = check,
        .root_block = header,
        .area = disk->free_root,
        .area_bytes = sizeof(disk->free_root),
        .owner = ag,
        .problem = PROBLEM_FREE_TREE,
        .node = take_node,
        .item = take_free_item,
        .lost = begin_gap,
        .context = context,
    };
    struct tree_walk references = reference_walk(check, disk, ag);
    references.node = take_node;
    references.item = take_reference;
    references.context = context;
    // A scrub may have read the superblock before the feature was set.
    context->may_borrow = check->online != NULL ||
                          (check->geometry.feature_incompat & FEATURE_INCOMPAT_BORROWING) != 0;
    tree_walk_run(&references);
    check->space.groups[ag].has_all_references = true;
    context->may_borrow = false;
    tree_walk_run(&free_tree);
    end_gap(check, context, group_end(check, ag));
    check->space.groups[ag].has_lost_references = references.is_damaged;
    check->space.groups[ag].is_unreadable = free_tree.is_damaged;
    check->space.groups[ag].needs_rebuild = free_tree.is_damaged || references.is_damaged;
}

// --- a group ---------------------------------------------------------------------------------

// What a volume has gained behind a group's end is free, though the group does not say so before
// its next change.
static void take_header(struct check *check, uint32_t ag, const struct format_ag *header)
{
    uint64_t first = geometry_ag_first_block(&check->geometry, ag);
    uint64_t whole = geometry_ag_block_count(&check->geometry, ag);
    if (header->block_count < whole)
        space_add(&check->space, first + header->block_count, whole - header->block_count,
                  SPACE_FREE, ag);
    space_add(&check->space, first, 1, SPACE_HEADER, ag);
    for (uint32_t i = 0; i < header->reserve_count; i++)
        space_add(&check->space, header->reserve[i], 1, SPACE_RESERVE, ag);
}

static void compare_free_count(struct check *check, uint32_t ag)
{
    const struct check_group *group = &check->groups[ag];
    if (group->free_block_count == group->free_found)
        return;
    check->space.groups[ag].needs_rebuild = true;
    problem_report(&check->problems, PROBLEM_FREE_COUNT,
                   geometry_ag_first_block(&check->geometry, ag),
                   "group %u: recorded %llu, counted %llu", ag, (ull)group->free_block_count,
                   (ull)group->free_found);
}

static void give_up_group(struct check *check, uint32_t ag)
{
    check->space.groups[ag].has_lost_references = true;
    add_unknown(check, geometry_ag_first_block(&check->geometry, ag), group_end(check, ag));
}

void pass2_group(struct check *check, uint32_t ag)
{
    CLEANUP_FREE struct ag_header_disk *disk = malloc(sizeof(*disk));
    CHECK(disk != NULL);
    struct format_ag header;
    const char *reason = NULL;
    uint64_t block = geometry_ag_first_block(&check->geometry, ag);
    check->space.groups[ag].is_unreadable = check->space.groups[ag].needs_rebuild = true;
    int result = block_reader_read_verified(check->reader, BLOCK_TYPE_AG_HEADER, block, ag, disk);
    if (result < 0) {
        problem_report(&check->problems, PROBLEM_AG_HEADER, block, "%s (group %u)",
                       error_text(result), ag);
        give_up_group(check, ag);
        return;
    }
    if (format_ag_decode(disk, &check->geometry, ag, &header, &reason) < 0) {
        problem_report(&check->problems, PROBLEM_AG_FIELDS, block, "%s (group %u)", reason, ag);
        give_up_group(check, ag);
        return;
    }
    struct free_walk context = {.ag = ag};
    take_header(check, ag, &header);
    walk_trees(check, disk, ag, &context);
    check->groups[ag] = (struct check_group){
        .free_block_count = header.free_block_count,
        .free_found = context.found,
    };
    if (!check->space.groups[ag].is_unreadable)
        compare_free_count(check, ag);
}

static bool take_borrowed(struct tree_walk *walk, uint64_t block)
{
    if (!is_in_group(walk->check, block, (uint32_t)walk->owner))
        space_add(&walk->check->space, block, 1, SPACE_LENT, walk->owner);
    return true;
}

static bool skip_item(struct tree_walk *walk, uint64_t block, const struct format_item *item)
{
    (void)walk, (void)block, (void)item;
    return true;
}

void pass2_borrowed(struct check *check, uint32_t ag)
{
    CLEANUP_FREE struct ag_header_disk *disk = memory_new(sizeof(*disk));
    struct tree_walk references = reference_walk(check, disk, ag);
    references.node = take_borrowed;
    references.item = skip_item;
    int result = block_reader_read_verified(check->reader, BLOCK_TYPE_AG_HEADER,
                                            references.root_block, ag, disk);
    if (result >= 0) // else pass2_group has reported it
        tree_walk_run(&references);
}

void pass2_map(struct check *check)
{
    for (uint32_t i = 0; i < check->geometry.ag_map_block_count; i++)
        read_map_block(check, i);
}

bool *pass2_map_now(struct check *check, uint32_t count)
{
    CLEANUP_FREE struct ag_map_disk *disk = memory_new(sizeof(*disk));
    bool *are_in_use = memory_new(count * sizeof(*are_in_use));
    int result = 0;
    for (uint32_t ag = 0; ag < count; ag++) {
        uint32_t bit = ag % AG_MAP_BITS_PER_BLOCK;
        if (bit == 0)
            result = block_reader_read_verified(check->reader, BLOCK_TYPE_AG_MAP,
                                                FORMAT_AG_MAP_BLOCK + ag / AG_MAP_BITS_PER_BLOCK, 0,
                                                disk);
        are_in_use[ag] = result >= 0 && (disk->bits[bit / 8] >> (bit % 8) & 1) != 0;
    }
    return are_in_use;
}

void pass2_set_aside(struct check *check)
{
    const struct geometry *g = &check->geometry;
    for (uint32_t i = 0; i < g->added_slot_count; i++)
        space_add(&check->space, g->added_slots[i], geometry_added_slot_blocks(g), SPACE_SLOT,
                  geometry_table_slot_count(g) + i);
    for (uint32_t lun = 0; lun < LUN_COUNT_MAX; lun++) {
        const struct lun_table *table = check->lun_tables.of[lun];
        if (table == NULL)
            continue;
        space_add(&check->space, table->own_block, table->own_count, SPACE_ASIDE, lun);
        for (size_t i = 0; i < table->piece_count; i++)
            space_add(&check->space, table->pieces[i].aside, table->pieces[i].count, SPACE_ASIDE,
                      lun);
    }
}

int pass2_groups(struct check *check)
{
    uint32_t ag_count = check->geometry.ag_count;
    space_init(&check->space, &check->geometry);
    if (check->options->group_runs_max != 0)
        check->space.group_runs_max = check->options->group_runs_max;
    for (size_t i = 0; i < check->detailed_groups.count; i++)
        check->space.groups[check->detailed_groups.numbers[i]].needs_details = true;
    check->groups = calloc(ag_count, sizeof(*check->groups));
    CHECK(check->groups != NULL);
    progress_begin(&check->progress, "allocation groups", "groups");
    pass2_map(check);
    pass2_set_aside(check);
    for (uint32_t ag = 0; ag < ag_count; ag++) {
        if (check_cancelled(check) != 0)
            return -ECANCELED;
        progress_update(&check->progress, environment_boot_ns(check->environment), ag, ag_count);
        if (check->space.groups[ag].is_initialised)
            pass2_group(check, ag);
    }
    return 0;
}
