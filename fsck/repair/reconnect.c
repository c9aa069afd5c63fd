// SPDX-License-Identifier: Apache-2.0
// Gives lost inner nodes of inodes' trees what was below them, at any depth (rule 131), and notes
// the ranges that stay lost, and those whose data cannot be proven.
//
// A node of a map tree is written in its old place, so that one write mends all the files that
// share it. Lost nodes between it and its descendants get new blocks. Nobody knows its marks, so
// unwritten extents become holes. An inode's own tree is rebuilt later, from the adopted leaves.
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/memory.h"
#include "fs/check/check.h"
#include "fsck/repair/common_extents.h"
#include "fsck/repair/losses.h"
#include "fsck/repair/parentage.h"
#include "fsck/repair/repair.h"
#include "fsck/repair/tree_build.h"

// What a lost node gets below it: a node that has survived, or an extent for a new leaf.
struct part {
    const struct loose_node *node;
    const struct common_extent *common; // if `node` is NULL
};

struct new_parent {
    struct common_extents common;
    struct part *parts; // by key
    size_t part_count;
    struct tree_block_disk *disk; // NULL: it is not restored in place
    uint64_t inner_count;         // the fewest inner nodes that were lost below it
};

struct reconnection {
    struct check *check;
    struct loose_nodes nodes;
    struct parentage parentage;
    struct new_parent *parents; // of each in `parentage`
    bool may_lack_leaves;
};

// An extent cannot be placed if its key is in the range of a node.
static void list_parts(const struct reconnection *r, const struct lost_parent *old,
                       struct new_parent *parent)
{
    const struct loose_node *lost = &r->nodes.all[old->node];
    uint64_t free_from = lost->key_first;
    size_t next = 0;
    parent->common = common_extents_find(&r->parentage, old, &r->nodes);
    parent->parts = memory_new((old->child_count + parent->common.count + 1) * sizeof(struct part));
    for (size_t i = 0; i <= old->child_count; i++) {
        const struct loose_node *child =
            i < old->child_count ? &r->nodes.all[old->children[i]] : NULL;
        uint64_t end = child != NULL ? child->key_first : lost->key_end;
        for (; next < parent->common.count && parent->common.all[next].extent.file_block < end;
             next++) {
            if (parent->common.all[next].extent.file_block >= free_from)
                parent->parts[parent->part_count++].common = &parent->common.all[next];
            else if (next + 1 < parent->common.count)
                parent->common.all[next + 1].follows_gap = true;
        }
        if (child != NULL) {
            parent->parts[parent->part_count++].node = child;
            free_from = child->key_end;
        }
    }
}

// --- building ------------------------------------------------------------------------------------

struct building {
    struct check *check;
    uint64_t owner;
    uint64_t inner_count;
    bool is_only_counted;
};

static void write_at(const struct building *building, uint64_t block, struct tree_block_disk *disk)
{
    format_block_init(disk, &(struct block_expectation){
                                .format_id = building->check->geometry.format_id,
                                .address = block,
                                .owner = building->owner,
                                .type = BLOCK_TYPE_TREE_NODE,
                            });
    repair_write(building->check, block, disk);
}

static int write_node(struct tree_build *build, struct tree_block_disk *disk, uint64_t *block)
{
    struct building *building = build->context;
    building->inner_count += ((const struct tree_node_disk *)disk->area)->level > 0;
    if (building->is_only_counted)
        return 0;
    *block = space_pool_take(&building->check->pool);
    if (*block == 0)
        return -ENOSPC;
    write_at(building, *block, disk);
    *block |= MAP_CHILD_MARKS;
    return 0;
}

enum { EXTENT_LEVEL = -1 };

static void add_part(const struct part *part, struct tree_build_items *items)
{
    if (part->node != NULL) {
        le64_t pointer = le64_make(part->node->block | MAP_CHILD_MARKS);
        tree_build_items_add(items, &part->node->key, &pointer, sizeof(pointer));
        return;
    }
    const struct format_extent *extent = &part->common->extent;
    struct format_key key = {.kind = ITEM_EXTENT, .major = extent->file_block};
    struct extent_disk disk = {le64_make(extent->start_block), le32_make(extent->block_count),
                               le32_make(extent->flags)};
    tree_build_items_add(items, &key, &disk, sizeof(disk));
}

// Adds the parts of that level to `items`, up to the next one that is higher. Each run of lower
// parts gets new nodes above it.
static int add_level(struct tree_build *build, const struct part **next, const struct part *end,
                     int level, struct tree_build_items *items)
{
    int result = 0;
    while (*next < end && result == 0) {
        int found = (*next)->node != NULL ? (*next)->node->level : EXTENT_LEVEL;
        if (found > level)
            break;
        if (found == level) {
            add_part((*next)++, items);
            continue;
        }
        struct tree_build_items below = {};
        result = add_level(build, next, end, level - 1, &below);
        if (result == 0)
            result = tree_build_level(build, (uint8_t)level, &below, items);
        tree_build_items_deinit(&below);
    }
    return result;
}

static bool is_own_tree(const struct lost_parent *parent)
{
    return parent->first->tree == LOST_IN_OWN_TREE;
}

// False if the parts do not fit into one node. A negative `*result` ends the repair.
static bool build_parent(struct reconnection *r, const struct lost_parent *old,
                         struct new_parent *parent, int *result)
{
    const struct loose_node *lost = &r->nodes.all[old->node];
    const struct part *next = parent->parts;
    struct building building = {r->check, old->first->inode, 0, is_own_tree(old)};
    struct tree_build build = {
        .root_bytes = sizeof(parent->disk->area), .write_node = write_node, .context = &building};
    struct tree_build_items pointers = {};
    *result = add_level(&build, &next, next + parent->part_count, lost->level - 1, &pointers);
    parent->inner_count = building.inner_count;
    bool fits = is_own_tree(old) || tree_build_node_count(&pointers, build.root_bytes) == 0;
    if (*result == 0 && fits && pointers.count > 0 && !is_own_tree(old)) {
        parent->disk = memory_new(sizeof(*parent->disk));
        build.root = parent->disk->area;
        *result = tree_build_from_level(&build, &pointers, (uint8_t)lost->level);
    }
    tree_build_items_deinit(&pointers);
    return fits;
}

static void drop_common_extents(struct new_parent *parent)
{
    size_t kept = 0;
    for (size_t i = 0; i < parent->part_count; i++) {
        if (parent->parts[i].node != NULL)
            parent->parts[kept++] = parent->parts[i];
    }
    parent->part_count = kept;
}

// Common extents are cut up, so they may need more leaves than the node has room for.
static int restore(struct reconnection *r, const struct lost_parent *old, struct new_parent *parent)
{
    const struct loose_node *lost = &r->nodes.all[old->node];
    int result = 0;
    list_parts(r, old, parent);
    if (lost->level < 0 || !(is_own_tree(old) || space_is_unclaimed(&r->check->space, lost->block)))
        return 0;
    if (!build_parent(r, old, parent, &result) && result == 0) {
        drop_common_extents(parent);
        build_parent(r, old, parent, &result);
    }
    return result;
}

// --- what stays lost -----------------------------------------------------------------------------

// One pass over what a file gets back, in the order of the keys.
struct survey {
    const struct reconnection *r;
    const struct lost_node *lost;
    uint64_t block_count; // found again
    uint64_t at;          // the file block behind the last data
    bool is_in_gap;       // since then, a leaf may be missing
    bool notes_gaps;
    bool has_data; // below the present lost node
};

static void end_gap(struct survey *survey, uint64_t end)
{
    if (survey->is_in_gap && survey->notes_gaps)
        losses_add_range(survey->r->check, survey->lost->inode, survey->at, end);
    survey->is_in_gap = false;
}

static void survey_node(struct survey *survey, const struct loose_node *node);

static void survey_parts(struct survey *survey, const struct new_parent *parent)
{
    survey->block_count += 1 + parent->inner_count;
    for (const struct part *part = parent->parts; part < parent->parts + parent->part_count;
         part++) {
        if (part->node != NULL) {
            survey->is_in_gap = true;
            survey_node(survey, part->node);
            survey->is_in_gap = true;
            continue;
        }
        const struct format_extent *extent = &part->common->extent;
        survey->is_in_gap |= part->common->follows_gap;
        end_gap(survey, extent->file_block);
        survey->at = extent->file_block + extent->block_count;
        survey->has_data = true;
        survey->block_count += extent->block_count;
    }
}

static void survey_lost(struct survey *survey, uint64_t block)
{
    const struct reconnection *r = survey->r;
    survey->is_in_gap = true;
    for (size_t i = 0; i < r->parentage.count; i++) {
        const struct lost_parent *old = &r->parentage.parents[i];
        if (r->nodes.all[old->node].block == block &&
            (is_own_tree(old) || r->parents[i].disk != NULL))
            survey_parts(survey, &r->parents[i]);
    }
    survey->is_in_gap = true;
}

static void survey_node(struct survey *survey, const struct loose_node *node)
{
    const struct loose_nodes *nodes = &survey->r->nodes;
    if (node->is_lost) {
        survey_lost(survey, node->block);
        return;
    }
    survey->block_count += parentage_weight(survey->lost, node);
    if (node->written_blocks > 0) {
        end_gap(survey, node->data_first);
        survey->at = node->data_end;
        survey->has_data = true;
    }
    for (unsigned i = 0; i < node->child_count; i++) {
        survey->is_in_gap |= (node->follows_loss >> i & 1) != 0;
        survey_node(survey, &nodes->all[loose_child(nodes, node, i)]);
    }
    survey->is_in_gap |= node->follows_loss >> node->child_count != 0;
}

// Extents are in the map tree if there is one, and a directory has none.
static bool maps_data(const struct check *check, const struct lost_node *lost)
{
    const struct inode_record *record = inode_table_find(&check->inodes, lost->inode);
    return record->type == DT_REG &&
           lost->tree == (record->seen & INODE_SEEN_MAP_TREE ? LOST_IN_MAP : LOST_IN_OWN_TREE);
}

// Otherwise the pointer has only lost its marks.
static bool is_destroyed(const struct reconnection *r, const struct lost_node *lost)
{
    return !geometry_is_data_range(&r->check->geometry, lost->place.block, 1) ||
           block_set_has(&r->nodes.destroyed, lost->place.block);
}

// A freed leaf may pass for a live one if a destroyed leaf has its block in an unwritten extent,
// and its data. Nothing tells them apart, and the place that it takes can decide where others go.
static bool may_lack_leaves(const struct reconnection *r)
{
    uint64_t inner_count = 0;
    for (size_t i = 0; i < r->nodes.count; i++) {
        if (r->nodes.all[i].is_lost && r->nodes.all[i].level <= 0)
            return true;
    }
    for (size_t i = 0; i < r->parentage.count; i++)
        inner_count = MAX(inner_count, r->parents[i].inner_count);
    return r->parentage.unexplained_blocks > inner_count;
}

// `count` lost nodes of one inode. Returns the blocks that it gets back.
static uint64_t survey_file(const struct reconnection *r, const struct lost_node *lost,
                            size_t count, bool notes_gaps, bool notes_data)
{
    struct survey survey = {.r = r, .notes_gaps = notes_gaps};
    for (survey.lost = lost; survey.lost < lost + count; survey.lost++) {
        const struct map_place *place = &survey.lost->place;
        if (!maps_data(r->check, survey.lost) || !is_destroyed(r, survey.lost))
            continue;
        survey.at = place->low;
        survey.has_data = false;
        survey_lost(&survey, place->block);
        end_gap(&survey, survey.lost->next_block);
        if (notes_data && survey.has_data)
            losses_add_uncertain_range(r->check, lost->inode, place->low, survey.lost->next_block);
    }
    return survey.block_count;
}

// Nothing is lost if the file's block count is reached, or falls short by one block: a leaf with
// data takes two.
static void note_losses(const struct reconnection *r, const struct lost_node *lost, size_t count)
{
    bool has_map = inode_table_find(&r->check->inodes, lost->inode)->seen & INODE_SEEN_MAP_TREE;
    bool is_complete = lost->missing_blocks != UINT64_MAX &&
                       survey_file(r, lost, count, false, false) + 1 >= lost->missing_blocks;
    bool is_certain =
        !r->may_lack_leaves && (!has_map || (is_complete && !r->parentage.assumes_families));
    survey_file(r, lost, count, !is_complete, !is_certain);
}

static void note_all_losses(const struct reconnection *r)
{
    const struct lost_nodes *lost = &r->check->lost_nodes;
    for (size_t i = 0, end; i < lost->count; i = end) {
        for (end = i; end < lost->count && lost->all[end].inode == lost->all[i].inode;)
            end++;
        note_losses(r, &lost->all[i], end - i);
    }
}

// --- the stage -----------------------------------------------------------------------------------

static void adopt_leaves(const struct reconnection *r, const struct loose_node *node)
{
    if (node->level == 0 && !node->is_lost)
        block_set_add(&r->check->adopted_leaves, node->block);
    for (unsigned i = 0; i < node->child_count; i++)
        adopt_leaves(r, &r->nodes.all[loose_child(&r->nodes, node, i)]);
}

// All of them together and behind a barrier. True if there are any.
static bool write_parents(const struct reconnection *r)
{
    bool has_written = false;
    change_log_barrier(&r->check->changes);
    for (size_t i = 0; i < r->parentage.count; i++) {
        const struct lost_parent *parent = &r->parentage.parents[i];
        for (size_t k = 0; k < parent->child_count && is_own_tree(parent); k++)
            adopt_leaves(r, &r->nodes.all[parent->children[k]]);
        if (r->parents[i].disk == NULL)
            continue;
        write_at(&(struct building){.check = r->check, .owner = parent->first->inode},
                 r->nodes.all[parent->node].block, r->parents[i].disk);
        has_written = true;
    }
    return has_written;
}

// Only once: in a later round the nodes that were left in doubt would seem to have fewer rivals.
int repair_reconnect(struct check *check)
{
    struct reconnection r = {.check = check};
    int result = 0;
    if (check->has_reconnected || check->lost_nodes.count == 0)
        return 0;
    check->problems.is_off = true;
    loose_nodes_find(&r.nodes, check);
    parentage_decide(&r.parentage, check, &r.nodes);
    check->problems.is_off = false;
    r.parents = memory_new((r.parentage.count + 1) * sizeof(*r.parents));
    for (size_t i = 0; i < r.parentage.count && result == 0; i++)
        result = restore(&r, &r.parentage.parents[i], &r.parents[i]);
    if (result == 0) {
        check->has_reconnected = true;
        r.may_lack_leaves = may_lack_leaves(&r);
        note_all_losses(&r);
        result = write_parents(&r);
    }
    for (size_t i = 0; i < r.parentage.count; i++) {
        free(r.parents[i].common.all);
        free(r.parents[i].parts);
        free(r.parents[i].disk);
    }
    free(r.parents);
    parentage_deinit(&r.parentage);
    loose_nodes_deinit(&r.nodes);
    return result;
}
