// SPDX-License-Identifier: Apache-2.0
#include "fs/walks/owed_counts.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "fs/allocator/allocator_usage.h"
#include "fs/structures/map_tree.h"
#include "fs/volume/volume.h"

enum { DEBTS_AT_ONCE = 16 }; // leaves; an inner node has as much work as all of them

// --- sets of ranges ------------------------------------------------------------------------------

struct range {
    uint64_t first, last;
    uint64_t node; // of the debt
};

// Ranges that overlap are equal.
static int compare(const void *one, const void *other)
{
    const struct range *a = one, *b = other;
    return (a->first > b->last) - (a->last < b->first);
}

static void add_range(void **set, uint64_t first, uint64_t last, uint64_t node)
{
    struct range *range = memory_new(sizeof(*range));
    *range = (struct range){first, last, node};
    struct range **stored = (struct range **)tsearch(range, set, compare);
    CHECK(stored != NULL);
    (*stored)->node = node;
    if (*stored != range)
        free(range);
}

static uint64_t find_node(void *const *set, uint64_t number)
{
    struct range **found = (struct range **)tfind(&(struct range){number, number, 0}, set, compare);
    return found != NULL ? (*found)->node : 0;
}

uint64_t owed_counts_find_leaf(const struct owed_counts *owed, uint64_t file_block)
{
    return find_node(&owed->file_blocks, file_block);
}

// From the top, as debts are paid: a count that is lowered meanwhile has moved to the children.
int owed_counts_is_shared(const struct owed_counts *owed, struct volume *volume, uint64_t node,
                          bool *is_shared)
{
    uint64_t path[TREE_LEVELS_MAX], shared = 0;
    unsigned count = 0;
    int result = 0;
    for (; node != 0 && count < TREE_LEVELS_MAX; node = find_node(&owed->nodes, node))
        path[count++] = node;
    while (count > 0 && shared == 0 && result == 0)
        result = allocator_count_shared(volume, path[--count], 1, &shared);
    *is_shared = shared != 0;
    return result;
}

// A set may have a range for each leaf of the map, too many to free in one turn (rule P4).
static void empty_set(void **set, struct scheduler *scheduler)
{
    for (size_t i = 0; *set != NULL; i++) {
        struct range *range = *(struct range **)*set;
        tdelete(range, set, compare);
        free(range);
        coroutine_pause_in_loop(scheduler, i);
    }
}

void owed_counts_deinit(struct owed_counts *owed, struct volume *volume)
{
    empty_set(&owed->nodes, volume->scheduler);
    empty_set(&owed->file_blocks, volume->scheduler);
}

// --- debts ---------------------------------------------------------------------------------------

// The numbers start again when all debts are paid. The oldest go first, so if the last known one is
// gone, all others are new.
static int find_next(const struct owed_counts *owed, struct inode *inode, struct format_debt *debt)
{
    int result = map_tree_find_debt(inode, owed->last_sequence, debt);
    if (result != 0 && result != -ENOENT)
        return result;
    bool is_known =
        result == 0 && debt->sequence == owed->last_sequence && debt->node == owed->last_node;
    return map_tree_find_debt(inode, is_known ? owed->last_sequence + 1 : 0, debt);
}

static int add_children(struct owed_counts *owed, const struct geometry *g,
                        const struct tree_block_disk *disk, unsigned *work)
{
    struct format_node node;
    struct format_extent last;
    const char *reason;
    if (format_node_open(&node, disk->area, sizeof(disk->area), &reason) != 0 ||
        node.item_count == 0)
        return -ERROR_CORRUPT_TREE;
    *work += node.level > 0 ? DEBTS_AT_ONCE : 1;
    if (node.level > 0) {
        for (unsigned i = 0; i < node.item_count; i++) {
            uint64_t child = format_node_child(&node, i) & ~MAP_CHILD_MARKS;
            add_range(&owed->nodes, child, child, owed->last_node);
        }
        return 0;
    }
    struct format_item item = format_node_item(&node, node.item_count - 1u);
    bool is_written = item.key.kind == ITEM_EXTENT &&
                      format_extent_decode(&item, g, &last, &reason) == 0 &&
                      (last.flags & EXTENT_UNWRITTEN) == 0;
    add_range(&owed->file_blocks, format_node_item(&node, 0).key.major,
              item.key.major + (is_written ? last.block_count - 1 : 0), owed->last_node);
    return 0;
}

static int learn_next(struct owed_counts *owed, struct inode *inode, unsigned *work)
{
    struct format_debt debt;
    struct cache_block *block;
    int result = find_next(owed, inode, &debt);
    if (result != 0)
        return result;
    const struct cache_identity identity = {debt.node, inode->number, BLOCK_TYPE_TREE_NODE,
                                            inode->map.lock, .is_shared = true};
    result = cache_read(inode->volume->cache, &identity, &block);
    if (result != 0)
        return result;
    owed->last_sequence = debt.sequence;
    owed->last_node = debt.node;
    result = add_children(owed, &inode->volume->geometry,
                          (const struct tree_block_disk *)block->bytes, work);
    cache_put(block);
    return result;
}

int owed_counts_update(struct owed_counts *owed, struct inode *inode)
{
    int result = 0;
    for (unsigned work = 0; work < DEBTS_AT_ONCE && result == 0;)
        result = learn_next(owed, inode, &work);
    return result == -ENOENT ? 0 : result == 0 ? -EAGAIN : result;
}
