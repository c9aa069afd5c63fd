// SPDX-License-Identifier: Apache-2.0
// A node that has items on both sides of an end of the range is split there. All others stay or
// move as they are:
//
//   from  [ a │ b c │ d e │ f g ]      ──►    from  [ a │ b │ g ]
//                 └─ range ─┘                 to    [ c │ d e │ f ]
#include "fs/tree/tree_extract.h"

#include "fs/tree/tree_path.h"

struct extraction {
    struct tree_cursor *path;
    struct journal_handle *handle;
    struct tree_key first, end;
};

enum { ITEMS_MAX = sizeof(struct tree_block_disk) / sizeof(struct tree_slot_disk) };
enum { HAS_FIRST = 1, HAS_END = 2 }; // the ends of the range that may lie in a node

// What of an item is in the range: nothing, all, or the subtree at any other address.
#define PART_NONE 0
#define PART_ALL  UINT64_MAX

static int extract_node(struct extraction *x, unsigned ends, uint64_t *part);

static int extract_item(struct extraction *x, unsigned ends, unsigned index, uint64_t *part)
{
    unsigned depth = x->path->depth;
    struct tree_node node = tree_path_node(x->path, depth - 1);
    struct tree_key key = tree_node_key(node, index);
    bool is_inside = tree_key_compare(key, x->first) >= 0 && tree_key_compare(key, x->end) < 0;
    *part = is_inside ? PART_ALL : PART_NONE;
    if (tree_node_floor(node, x->first) != (int)index)
        ends &= ~(unsigned)HAS_FIRST;
    if (tree_node_floor(node, x->end) != (int)index)
        ends &= ~(unsigned)HAS_END;
    if (tree_node_level(node) == 0 || ends == 0)
        return 0;
    int result = tree_path_push(x->path, index);
    if (result == 0)
        result = extract_node(x, ends, part);
    tree_path_truncate(x->path, depth);
    return result;
}

static int move_parts(struct extraction *x, const uint64_t *parts, uint64_t *address)
{
    unsigned depth = x->path->depth - 1;
    struct tree_node node = tree_path_node(x->path, depth);
    struct cache_block *block;
    int result = tree_node_new(x->path->tree, x->handle, tree_node_level(node), &block);
    if (result != 0)
        return result;
    struct tree_node moved = tree_block_node(x->path->tree, block);
    cache_change(x->path->path[depth].block, x->handle);
    for (unsigned i = tree_node_count(node); i-- > 0;) {
        le64_t child = le64_make(parts[i]);
        if (parts[i] == PART_ALL) {
            tree_node_insert(moved, 0, tree_node_key(node, i), tree_node_value(node, i),
                             tree_node_length(node, i));
            tree_node_remove(node, i);
        } else if (parts[i] != PART_NONE) {
            tree_node_insert(moved, 0, tree_node_key(node, i), &child, sizeof(child));
        }
    }
    if (tree_node_count(node) == 0) // the root
        tree_node_clear(node, 0);
    *address = block->address;
    cache_put(block);
    return 0;
}

// Of the last node of the path.
static int extract_node(struct extraction *x, unsigned ends, uint64_t *part)
{
    unsigned count = tree_node_count(tree_path_node(x->path, x->path->depth - 1));
    uint64_t parts[ITEMS_MAX] = {PART_NONE};
    bool is_all = x->path->depth > 1, is_none = true;
    for (unsigned i = 0; i < count; i++) {
        int result = extract_item(x, ends, i, &parts[i]);
        if (result != 0)
            return result;
        is_all &= parts[i] == PART_ALL;
        is_none &= parts[i] == PART_NONE;
    }
    *part = is_none ? PART_NONE : PART_ALL;
    return is_none || is_all ? 0 : move_parts(x, parts, part);
}

int tree_extract(struct tree *from, struct tree *to, struct journal_handle *handle,
                 struct tree_key first, struct tree_key end)
{
    TREE_CURSOR(path, from);
    struct extraction x = {&path, handle, first, end};
    unsigned level = tree_level(from);
    uint64_t part = PART_NONE;
    if (level + 1 >= TREE_LEVELS_MAX)
        return tree_corrupt(from, from->root, "the tree is too deep to grow");
    int result = tree_path_start(&path);
    if (result == 0)
        result = extract_node(&x, HAS_FIRST | HAS_END, &part);
    if (result != 0 || part == PART_NONE)
        return result;
    struct tree_node root = tree_block_node(to, to->root);
    le64_t child = le64_make(part);
    cache_change(to->root, handle);
    tree_node_clear(root, level + 1);
    tree_node_insert(root, 0, TREE_KEY_LEAST, &child, sizeof(child));
    return 0;
}

struct tree_cost tree_extract_cost(const struct tree *from)
{
    uint32_t splits = 2 * tree_level(from) + 1;
    return (struct tree_cost){.credits = 2 * splits + 1, .node_blocks = splits};
}
