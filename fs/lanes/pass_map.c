// SPDX-License-Identifier: Apache-2.0
// A node is as large as its entries need, so nodes that have shrunk waste nothing and are not
// merged. Empty ones are removed.
#include "fs/lanes/pass_map.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/memory.h"

enum { LEAF_ENTRIES = 64, INNER_ENTRIES = 32 };

struct child {
    uint64_t file_block; // of its first extent
    struct pass_node *node;
    size_t bytes; // of the subtree
};

union entry {
    uint64_t file_block;
    struct pass_extent extent;
    struct child child;
};
static_assert(offsetof(struct pass_extent, file_block) == 0, "all entries begin with their key");

struct pass_node {
    struct pass_node *next_dropped;
    bool drops_children;
    uint8_t level;  // 0: a leaf
    unsigned count; // > 0
    union entry entries[];
};

static uint64_t end_of(const struct pass_extent *extent)
{
    return extent->file_block + extent->block_count;
}

// --- looking -------------------------------------------------------------------------------------

// The last entry that begins at or before `block`, or else the first.
static unsigned index_of(const struct pass_node *node, uint64_t block)
{
    unsigned low = 1, high = node->count;
    while (low < high) {
        unsigned middle = low + (high - low) / 2;
        if (node->entries[middle].file_block <= block)
            low = middle + 1;
        else
            high = middle;
    }
    return low - 1;
}

// The node of `level`, or a lower root, on the way to `block`. `*next` is where the following one
// begins, or UINT64_MAX.
static const struct pass_node *descend(const struct pass_node *node, uint64_t block, unsigned level,
                                       uint64_t *next)
{
    *next = UINT64_MAX;
    while (node->level > level) {
        unsigned index = index_of(node, block);
        if (index + 1 < node->count)
            *next = node->entries[index + 1].file_block;
        node = node->entries[index].child.node;
    }
    return node;
}

const struct pass_extent *pass_map_find_from(const struct pass_map *map, uint64_t block)
{
    uint64_t next;
    if (map->root == NULL)
        return NULL;
    const struct pass_node *leaf = descend(map->root, block, 0, &next);
    unsigned index = index_of(leaf, block);
    index += end_of(&leaf->entries[index].extent) <= block;
    if (index < leaf->count)
        return &leaf->entries[index].extent;
    return next != UINT64_MAX ? &descend(map->root, next, 0, &next)->entries[0].extent : NULL;
}

const struct pass_extent *pass_map_find(const struct pass_map *map, uint64_t block)
{
    const struct pass_extent *extent = pass_map_find_from(map, block);
    return extent != NULL && extent->file_block <= block ? extent : NULL;
}

struct pass_change pass_map_plan_eviction(const struct pass_map *map, uint64_t block)
{
    struct pass_change change = {.end = UINT64_MAX};
    if (map->root != NULL)
        change.first = descend(map->root, block, 1, &change.end)->entries[0].file_block;
    return change;
}

// --- memory --------------------------------------------------------------------------------------

static size_t node_bytes(size_t count)
{
    return sizeof(struct pass_node) + count * sizeof(union entry);
}

static size_t subtree_bytes(const struct pass_node *node)
{
    size_t bytes = node_bytes(node->count);
    for (unsigned i = 0; node->level > 0 && i < node->count; i++)
        bytes += node->entries[i].child.bytes;
    return bytes;
}

size_t pass_map_bytes(const struct pass_map *map)
{
    return map != NULL && map->root != NULL ? subtree_bytes(map->root) : 0;
}

static void push(struct pass_node **list, struct pass_node *node, bool with_children)
{
    node->drops_children = with_children && node->level > 0;
    node->next_dropped = *list;
    *list = node;
}

static void drop(struct pass_map *map, struct pass_node *node, bool with_children)
{
    map->dropped_bytes += with_children ? subtree_bytes(node) : node_bytes(node->count);
    push(&map->dropped, node, with_children);
}

void pass_map_free(struct pass_map *map, struct pass_node **garbage)
{
    struct pass_node *node;
    while ((node = map->dropped) != NULL) {
        map->dropped = node->next_dropped;
        push(garbage, node, node->drops_children);
    }
    free(map);
}

size_t pass_map_sweep(struct pass_node **garbage, size_t bytes)
{
    size_t freed = 0;
    struct pass_node *node;
    while (freed < bytes && (node = *garbage) != NULL) {
        *garbage = node->next_dropped;
        for (unsigned i = 0; node->drops_children && i < node->count; i++)
            push(garbage, node->entries[i].child.node, true);
        freed += node_bytes(node->count);
        free(node);
    }
    return freed;
}

// --- the next map --------------------------------------------------------------------------------

// The entries of the nodes that replace one node.
struct list {
    union entry *entries;
    size_t count;
};

// A change adds its extents, and one more if it splits an extent.
static struct list list_new(const struct pass_change *change)
{
    return (struct list){memory_resize(NULL, LEAF_ENTRIES + change->count + 1, sizeof(union entry)),
                         0};
}

// Distributes the entries over as few new nodes as possible, and appends these to `parent`, which
// may use the same memory.
static void pack(struct list list, unsigned level, struct list *parent)
{
    size_t node_count = howmany(list.count, level == 0 ? LEAF_ENTRIES : INNER_ENTRIES);
    for (size_t i = 0; i < node_count; i++) {
        size_t from = list.count * i / node_count, count = list.count * (i + 1) / node_count - from;
        struct pass_node *node = memory_resize(NULL, 1, node_bytes(count));
        *node = (struct pass_node){.level = (uint8_t)level, .count = (unsigned)count};
        memcpy(node->entries, list.entries + from, count * sizeof(union entry));
        parent->entries[parent->count++].child =
            (struct child){node->entries[0].file_block, node, subtree_bytes(node)};
    }
}

static bool continues(const struct pass_extent *first, const struct pass_extent *second)
{
    return end_of(first) == second->file_block &&
           first->volume_block + first->block_count == second->volume_block &&
           first->is_read_only == second->is_read_only && first->is_pending == second->is_pending;
}

// What the extent has of [from, to): behind what is there, or in one with the last.
static void append_part(struct list *list, const struct pass_extent *extent, uint64_t from,
                        uint64_t to)
{
    from = MAX(from, extent->file_block);
    to = MIN(to, end_of(extent));
    if (from >= to)
        return;
    struct pass_extent part = {from, extent->volume_block + (from - extent->file_block), to - from,
                               extent->is_read_only, extent->is_pending};
    struct pass_extent *last = list->count > 0 ? &list->entries[list->count - 1].extent : NULL;
    CHECK(last == NULL || end_of(last) <= from);
    if (last != NULL && continues(last, &part))
        last->block_count += part.block_count;
    else
        list->entries[list->count++].extent = part;
}

static void append_entries(struct list *list, const struct pass_node *node, unsigned from,
                           unsigned to)
{
    memcpy(list->entries + list->count, node->entries + from, (to - from) * sizeof(union entry));
    list->count += to - from;
}

// `leaf` may be NULL. Only the extents at the two ends of the change can be cut or joined.
static void change_extents(const struct pass_node *leaf, const struct pass_change *change,
                           struct list *list)
{
    if (leaf != NULL) {
        unsigned first = index_of(leaf, change->first);
        append_entries(list, leaf, 0, first);
        append_part(list, &leaf->entries[first].extent, 0, change->first);
    }
    for (size_t i = 0; i < change->count; i++)
        append_part(list, &change->extents[i], change->first, change->end);
    if (leaf != NULL) {
        unsigned last = index_of(leaf, change->end);
        append_part(list, &leaf->entries[last].extent, change->end, UINT64_MAX);
        append_entries(list, leaf, last + 1, leaf->count);
    }
}

// Drops the node, and lists the entries that it has after the change.
// NOLINTNEXTLINE(misc-no-recursion): once for each level
static void change_node(struct pass_map *old, struct pass_node *node,
                        const struct pass_change *change, struct list *list)
{
    drop(old, node, false);
    if (node->level == 0) {
        change_extents(node, change, list);
        return;
    }
    const struct pass_change removal = {.first = change->first, .end = change->end};
    unsigned first = index_of(node, change->first), last = index_of(node, change->end - 1);
    append_entries(list, node, 0, first);
    for (unsigned i = first; i <= last; i++) {
        struct pass_node *child = node->entries[i].child.node;
        if (i > first && i < last) {
            drop(old, child, true);
        } else {
            struct list below = list_new(change);
            change_node(old, child, i == first ? change : &removal, &below);
            pack(below, child->level, list);
            free(below.entries);
        }
    }
    append_entries(list, node, last + 1, node->count);
}

static struct pass_node *change_root(struct pass_map *old, struct pass_node *root,
                                     const struct pass_change *change)
{
    struct list list = list_new(change);
    unsigned level = root != NULL ? root->level : 0;
    if (root != NULL)
        change_node(old, root, change, &list);
    else
        change_extents(NULL, change, &list);
    for (; level == 0 || list.count > 1; level++) {
        struct list below = list;
        list.count = 0;
        pack(below, level, &list);
    }
    root = list.count > 0 ? list.entries[0].child.node : NULL;
    free(list.entries);
    return root;
}

struct pass_map *pass_map_changed(struct pass_map *old, uint64_t size,
                                  const struct pass_change *change)
{
    struct pass_map *map = memory_new(sizeof(*map));
    map->size = size;
    map->root = old != NULL ? old->root : NULL;
    if (map->root != NULL && change->first == 0 && change->end == UINT64_MAX) {
        drop(old, map->root, true);
        map->root = NULL;
    }
    if (change->first < change->end)
        map->root = change_root(old, map->root, change);
    return map;
}
