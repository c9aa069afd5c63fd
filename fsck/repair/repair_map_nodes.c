// SPDX-License-Identifier: Apache-2.0
// An inner node of a map tree that cannot be read is made again from its children: the nodes of the
// level below, in its range, that lack an owner. It is written in its old place, so that one write
// mends all the files that share it. Nobody knows its marks, so unwritten extents become holes.
#include <stdlib.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/check.h"
#include "fs/check/passes/inode_map.h"
#include "fsck/repair/repair.h"
#include "fsck/repair/tree_build.h"

// Whether other damage may have left nodes of that range without an owner, too.
static bool has_rivals(const struct check *check, const struct map_place *lost)
{
    static const enum problem losses[] = {
        PROBLEM_INODE_BLOCK, PROBLEM_TREE_NODE,  PROBLEM_ORPHAN_TREE,
        PROBLEM_ORPHAN_ITEM, PROBLEM_SLOT_STATE, PROBLEM_JOURNAL,
    };
    for (size_t i = 0; i < sizeof(losses) / sizeof(losses[0]); i++) {
        if (check->found.counts[losses[i]] + check->problems.counts[losses[i]] > 0)
            return true;
    }
    for (size_t i = 0; i < check->lost_nodes.count; i++) {
        const struct map_place *other = &check->lost_nodes.all[i].place;
        if (other->block != lost->block && other->low < lost->end && lost->low < other->end)
            return true;
    }
    return false;
}

static bool has_lost(const struct check *check, uint64_t inode, uint64_t block)
{
    for (size_t i = 0; i < check->lost_nodes.count; i++) {
        if (check->lost_nodes.all[i].inode == inode &&
            check->lost_nodes.all[i].place.block == block)
            return true;
    }
    return false;
}

struct child {
    struct format_key key;
    struct subtree subtree;
};

static int compare_children(const void *a, const void *b)
{
    const struct child *x = a, *y = b;
    return format_key_compare(&x->key, &y->key);
}

// In doubt, only nodes count that one of the lost node's own files has written. Ascending.
static size_t find_children(struct check *check, const struct lost_node *lost,
                            struct child *children)
{
    CLEANUP_FREE struct tree_block_disk *disk = memory_new(sizeof(*disk));
    bool is_in_doubt = has_rivals(check, &lost->place);
    size_t count = 0;
    for (size_t i = 0; i < check->parentless.count; i++) {
        struct map_place place = lost->place;
        place.block = check->parentless.numbers[i];
        place.marks = MAP_CHILD_MARKS;
        place.level--;
        struct format_node node;
        if (map_node_read(check, lost->inode, &place, disk, &node) != NULL ||
            (is_in_doubt && !has_lost(check, le64_get(disk->header.owner), lost->place.block)))
            continue;
        children[count] = (struct child){format_node_item(&node, 0).key,
                                         inode_map_summarise(check, &place, &node)};
        count += children[count].subtree.written_end > 0;
    }
    qsort(children, count, sizeof(*children), compare_children);
    return count;
}

// Of two that overlap, either may be a snapshot's older version.
static void list_certain(const struct child *children, size_t count, struct tree_build_items *items)
{
    uint64_t reached = 0;
    for (size_t i = 0; i < count; i++) {
        const struct subtree *child = &children[i].subtree;
        le64_t pointer = le64_make(child->block | MAP_CHILD_MARKS);
        if (child->key_first >= reached &&
            (i + 1 == count || child->key_end <= children[i + 1].subtree.key_first))
            tree_build_items_add(items, &children[i].key, &pointer, sizeof(pointer));
        reached = MAX(reached, child->key_end);
    }
}

static bool restore(struct check *check, const struct lost_node *lost)
{
    CLEANUP_FREE struct child *children =
        memory_new((check->parentless.count + 1) * sizeof(*children));
    CLEANUP_FREE struct tree_block_disk *disk = memory_new(sizeof(*disk));
    struct tree_build build = {.root = disk->area, .root_bytes = sizeof(disk->area)};
    struct tree_build_items items = {.count = 0};
    list_certain(children, find_children(check, lost, children), &items);
    bool is_one_node = items.count > 0 && tree_build_node_count(&items, build.root_bytes) == 0;
    if (is_one_node) {
        tree_build_from_level(&build, &items, (uint8_t)lost->place.level);
        format_block_init(disk, &(struct block_expectation){
                                    .format_id = check->geometry.format_id,
                                    .address = lost->place.block,
                                    .owner = lost->inode,
                                    .type = BLOCK_TYPE_TREE_NODE,
                                });
        repair_write(check, lost->place.block, disk);
    }
    tree_build_items_deinit(&items);
    return is_one_node;
}

bool repair_map_nodes(struct check *check)
{
    struct block_set tried = {.zone_count = 0};
    bool has_restored = false;
    for (size_t i = 0; i < check->lost_nodes.count; i++) {
        const struct lost_node *lost = &check->lost_nodes.all[i];
        if (space_is_unclaimed(&check->space, lost->place.block) &&
            block_set_add(&tried, lost->place.block))
            has_restored |= restore(check, lost);
    }
    block_set_deinit(&tried);
    return has_restored;
}
