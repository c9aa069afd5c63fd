// SPDX-License-Identifier: Apache-2.0
#include "fs/check/passes/inode_map.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/check.h"

typedef unsigned long long ull;

enum { PROBED_DEBTS_MAX = 2 }; // each is read under the inode's lock

struct map_walk {
    struct check *check;
    struct inode_items *items;
    uint64_t extents_end; // of the last visible extent
    uint64_t fault_count;
    bool is_damaged, is_debt;
};

struct visit {
    struct map_place place;
    struct format_node node;
    bool is_first; // what the node owns is not in the space yet
    struct subtree found;
    uint64_t writer;          // the owner in its header
    uint64_t private_version; // when the last private block on the way was written, at most
};

void inode_map_report_debt(struct check *check, uint64_t inode, uint64_t block, const char *reason)
{
    problem_report(&check->problems, PROBLEM_MAP_DEBT, block, "inode %llu: %s", (ull)inode, reason);
}

void inode_map_report_mark(struct check *check, uint64_t inode, uint64_t block)
{
    problem_report(&check->problems, PROBLEM_MAP_MARK, block, "inode %llu", (ull)inode);
}

static void damage(struct map_walk *walk, uint64_t block, const char *reason)
{
    walk->is_damaged = true;
    walk->fault_count++;
    problem_report(&walk->check->problems, PROBLEM_MAP_NODE, block, "inode %llu: %s",
                   (ull)walk->items->number, reason);
}

// --- leaves ------------------------------------------------------------------------------------

static void take_unwritten(struct inode_items *items, const struct format_extent *extent)
{
    uint64_t counted_end = items->inode.counted_end;
    items->map_blocks += extent->block_count;
    if (extent->file_block < counted_end)
        items->unwritten_blocks += MIN(extent->block_count, counted_end - extent->file_block);
    inode_items_add_space(items, extent);
}

static void take_written(struct inode_items *items, struct visit *visit,
                         struct format_extent extent)
{
    visit->found.written_first = MIN(visit->found.written_first, extent.file_block);
    visit->found.written_end = extent.file_block + extent.block_count;
    visit->found.block_count += extent.block_count;
    if (visit->place.marks != 0)
        extent.flags |= EXTENT_SHARED;
    if (visit->is_first)
        inode_items_add_space(items, &extent);
}

static void take_item(struct map_walk *walk, struct visit *visit, const struct format_item *item)
{
    struct inode_items *items = walk->items;
    struct format_extent extent;
    uint32_t cut_count;
    if (!map_item_is_file_extent(item)) {
        damage(walk, visit->place.block, "unexpected item in an extent map");
        return;
    }
    bool is_valid = inode_items_read_extent(items, visit->place.block, item, &extent, &cut_count);
    walk->fault_count += !is_valid || cut_count > 0;
    if (!is_valid)
        return;
    bool is_unwritten = (extent.flags & EXTENT_UNWRITTEN) != 0;
    visit->found.has_unwritten |= is_unwritten;
    if (is_unwritten && format_map_hides_unwritten(visit->place.marks, extent.file_block,
                                                   items->inode.released_end))
        return;
    walk->fault_count +=
        !inode_items_follow(items, visit->place.block, &extent, &walk->extents_end);
    if (is_unwritten)
        take_unwritten(items, &extent);
    else
        take_written(items, visit, extent);
}

// --- nodes -------------------------------------------------------------------------------------

static void visit_node(struct map_walk *walk, struct visit *visit);

static void add_pointer(const struct map_walk *walk, const struct map_place *place)
{
    space_add(&walk->check->space, place->block, 1,
              place->marks != 0 ? SPACE_SHARED_TREE : SPACE_TREE, walk->items->number);
}

static void note_version(struct check *check, const void *block)
{
    struct lost_nodes *lost = &check->lost_nodes;
    lost->newest_version = MAX(lost->newest_version, format_block_version(block));
}

static void note_lost(const struct map_walk *walk, const struct visit *parent,
                      const struct map_place *place)
{
    lost_nodes_add(walk->check,
                   &(struct lost_node){
                       .inode = walk->items->number,
                       .place = *place,
                       .tree = walk->is_debt ? LOST_IN_DEBT : LOST_IN_MAP,
                       .is_new_pointer = parent->is_first,
                       .parent_writer = parent->writer,
                       .shared_version = place->marks != 0 ? parent->private_version : 0,
                   });
}

static struct subtree read_subtree(struct map_walk *walk, const struct visit *parent,
                                   const struct map_place *place)
{
    struct check *check = walk->check;
    CLEANUP_FREE struct tree_block_disk *disk = memory_new(sizeof(*disk));
    struct visit visit = {.place = *place};
    uint64_t faults_before = walk->fault_count;
    const char *reason = map_node_read(check, walk->items->number, place, disk, &visit.node);
    if (reason != NULL) {
        damage(walk, place->block, reason);
        note_lost(walk, parent, place);
        return (struct subtree){.written_first = UINT64_MAX};
    }
    visit.is_first = place->marks == 0 ||
                     (!check->space.is_off && block_set_add(&check->shared_nodes, place->block));
    note_version(check, disk);
    visit.writer = le64_get(disk->header.owner);
    visit.private_version =
        place->marks == 0 ? format_block_version(disk) : parent->private_version;
    if (parent->is_first || visit.is_first)
        add_pointer(walk, place);
    visit_node(walk, &visit);
    visit.found.block_count++;
    if (place->marks != 0 && walk->fault_count == faults_before && !check->space.is_off)
        subtree_cache_put(&check->subtrees, &visit.found);
    return visit.found;
}

static struct subtree take_subtree(struct map_walk *walk, const struct visit *parent,
                                   const struct map_place *place)
{
    const struct subtree *known = map_place_find_known(walk->check, place, walk->extents_end);
    if (known == NULL)
        return read_subtree(walk, parent, place);
    if (parent->is_first)
        add_pointer(walk, place);
    lost_nodes_pass(&walk->check->lost_nodes, walk->items->number, known->written_first);
    walk->extents_end = MAX(walk->extents_end, known->written_end);
    return *known;
}

// False: a probe does not lead there.
static bool go_to(struct check_online *online, const struct map_place *place)
{
    online->position = (struct format_key){.kind = ITEM_EXTENT, .major = place->low};
    if (online->probe == NULL)
        return true;
    uint64_t wanted = map_key_position(*online->probe);
    return wanted >= place->low && wanted < place->end;
}

static void take_child(struct map_walk *walk, struct visit *visit, unsigned index)
{
    uint64_t pointer = format_node_child(&visit->node, index);
    struct map_place place = map_place_of_child(&visit->place, &visit->node, index);
    if (walk->check->online != NULL && !go_to(walk->check->online, &place))
        return;
    if (map_pointer_lacks_shared(pointer)) {
        walk->fault_count++;
        inode_map_report_mark(walk->check, walk->items->number, place.block);
    }
    struct subtree child = take_subtree(walk, visit, &place), *sum = &visit->found;
    sum->key_end = MAX(sum->key_end, child.key_end);
    sum->written_first = MIN(sum->written_first, child.written_first);
    sum->written_end = MAX(sum->written_end, child.written_end);
    sum->block_count += child.block_count;
    sum->has_unwritten |= child.has_unwritten && (pointer & MAP_CHILD_CLONED) == 0;
}

static void visit_node(struct map_walk *walk, struct visit *visit)
{
    visit->found = map_node_subtree(visit->place.block, &visit->node);
    for (unsigned i = 0; i < visit->node.item_count; i++) {
        struct format_item item = format_node_item(&visit->node, i);
        if (visit->node.level > 0)
            take_child(walk, visit, i);
        else
            take_item(walk, visit, &item);
    }
}

// The blocks of a commit get their versions one by one, so a leaf that was changed just before a
// clone may be newer than the inode. A snapshot has become immutable in a later commit.
static uint64_t version_after_clone(const struct inode_items *items, const struct inode_disk *disk)
{
    bool is_later = (items->inode.flags & INODE_FLAG_IMMUTABLE) != 0;
    return format_block_version(disk) + (is_later ? 0 : items->check->geometry.journal_block_count);
}

bool inode_map_walk(struct inode_items *items, const struct inode_disk *disk)
{
    struct map_walk walk = {.check = items->check, .items = items};
    struct visit root = {.place = map_place_top(items->number, 0),
                         .is_first = true,
                         .writer = items->number,
                         .private_version = version_after_clone(items, disk)};
    const char *reason = NULL;
    note_version(items->check, disk);
    if (format_node_open(&root.node, disk->map_root, sizeof(disk->map_root), &reason) < 0) {
        damage(&walk, items->number, reason);
        note_lost(&walk, &root, &root.place);
    } else {
        visit_node(&walk, &root);
    }
    items->map_blocks += root.found.block_count;
    items->has_map_extents = walk.extents_end > 0;
    if (items->inode.flags & INODE_FLAG_MAP_DYING) {
        items->map_blocks = 0;
        items->unwritten_blocks = items->inode.unwritten_blocks;
    }
    return !walk.is_damaged;
}

struct subtree inode_map_summarise(struct check *check, const struct map_place *place,
                                   const struct format_node *node)
{
    CLEANUP_FREE struct inode_items *items = inode_items_new(check, check->geometry.root_inode);
    struct map_walk walk = {.check = check, .items = items};
    struct visit visit = {.place = *place, .node = *node};
    check->problems.is_off = check->space.is_off = true;
    visit_node(&walk, &visit);
    check->problems.is_off = check->space.is_off = false;
    return visit.found;
}

// --- debts -------------------------------------------------------------------------------------

static const char *subtract_unpaid(struct inode_items *items, const struct map_place *place,
                                   uint64_t paid_blocks)
{
    struct check *check = items->check;
    CLEANUP_FREE struct tree_block_disk *disk = memory_new(sizeof(*disk));
    CLEANUP_FREE struct format_map_runs *runs = memory_new(sizeof(*runs));
    struct format_node node;
    const char *reason = map_node_read(check, items->number, place, disk, &node);
    if (reason != NULL || format_map_runs(&node, &check->geometry, runs, &reason) < 0)
        return reason;
    if (paid_blocks > runs->block_count)
        return "more blocks are recorded as done than the node has";
    for (unsigned i = 0; i < runs->count; i++) {
        struct format_map_run run = runs->all[i];
        uint64_t paid = MIN(paid_blocks, run.block_count);
        paid_blocks -= paid;
        if (paid < run.block_count)
            space_add(&check->space, run.start_block + paid, run.block_count - paid, SPACE_DEBT,
                      items->number);
    }
    return NULL;
}

void inode_map_take_debt(struct inode_items *items, uint64_t block, const struct format_item *item)
{
    struct map_walk walk = {.check = items->check, .items = items, .is_debt = true};
    const struct visit holder = {.is_first = true, .writer = items->number};
    struct format_debt debt;
    const char *reason = NULL;
    if (check_probe(items->check) != NULL &&
        items->check->online->probed_debts++ >= PROBED_DEBTS_MAX)
        return;
    if (format_debt_decode(item, &items->check->geometry, &debt, &reason) == 0) {
        struct map_place place = map_place_top(debt.node, MAP_CHILD_MARKS);
        reason = subtract_unpaid(items, &place, debt.paid_blocks);
        if (reason == NULL)
            take_subtree(&walk, &holder, &place);
        else
            note_lost(&walk, &holder, &place);
    }
    if (reason != NULL)
        inode_map_report_debt(items->check, items->number, block, reason);
}
