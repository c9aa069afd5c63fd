// SPDX-License-Identifier: Apache-2.0
#include "fs/tree/tree_share.h"

#include <string.h>

#include "base/check.h"
#include "base/sabotage.h"
#include "fs/tree/tree_path.h"

static void set_child(struct tree_node node, unsigned index, uint64_t child)
{
    le64_t disk = le64_make(child);
    tree_node_set_value(node, index, &disk, sizeof(disk));
}

// --- the way down --------------------------------------------------------------------------------

// The path ends with the parent of the last node that was visited, at its slot.
static int visit_path(struct tree_cursor *path, struct tree_key key,
                      bool (*visit)(void *context, const struct tree_child *child), void *context)
{
    struct tree_child child = {.first = TREE_KEY_LEAST, .end = {.kind = UINT8_MAX}};
    int result = tree_path_start(path);
    while (result == 0 && tree_level(path->tree) > 0) {
        unsigned depth = path->depth - 1;
        struct tree_node node = tree_path_node(path, depth);
        int floor = tree_node_floor(node, key);
        unsigned index = path->path[depth].index = floor > 0 ? (unsigned)floor : 0;
        child.marks = tree_child_marks(path, depth, index);
        child.address = tree_node_child(node, index) & ~child.marks;
        child.level = tree_node_level(node) - 1;
        if (index > 0)
            child.first = tree_node_key(node, index);
        if (index + 1 < tree_node_count(node))
            child.end = tree_node_key(node, index + 1);
        if (!visit(context, &child) || child.level == 0)
            break;
        result = tree_path_push(path, index);
    }
    return result;
}

int tree_visit_path(struct tree *tree, struct tree_key key,
                    bool (*visit)(void *context, const struct tree_child *child), void *context)
{
    TREE_CURSOR(path, tree);
    return visit_path(&path, key, visit, context);
}

static bool is_private(void *context, const struct tree_child *child)
{
    *(struct tree_child *)context = *child;
    return child->marks == 0;
}

static int find_first_shared(struct tree_cursor *path, struct tree_key key,
                             struct tree_child *child)
{
    *child = (struct tree_child){.marks = 0};
    int result = visit_path(path, key, is_private, child);
    CHECK(result != 0 || child->marks != 0);
    return result;
}

// --- making nodes private ------------------------------------------------------------------------

// `node` has the bytes of a shared one. What its marks said of it, each of its items now says.
static void push_marks_down(const struct tree *tree, struct tree_node node, uint64_t marks)
{
    for (unsigned i = tree_node_count(node); i-- > 0;) {
        uint8_t *value = tree_node_value(node, i);
        unsigned length = tree_node_length(node, i);
        if (tree_node_level(node) > 0)
            set_child(node, i, tree_node_child(node, i) | marks);
        else if (tree->sharing->hides(tree, marks, tree_node_key(node, i), value, length))
            tree_node_remove(node, i);
        else if (!SABOTAGE(map_copy_unflagged))
            tree->sharing->inherit(value, length);
    }
}

static void point_to(struct tree_cursor *path, struct journal_handle *handle, unsigned depth,
                     uint64_t address)
{
    cache_change(path->path[depth].block, handle);
    set_child(tree_path_node(path, depth), path->path[depth].index, address);
}

// Its parent is private.
static int copy_node(struct tree_cursor *path, struct journal_handle *handle, unsigned depth)
{
    struct tree *tree = path->tree;
    struct cache_block *shared = path->path[depth].block, *block;
    uint64_t address = shared->address;
    int result = tree_node_new(tree, handle, 0, &block);
    if (result != 0)
        return result;
    struct tree_node copy = tree_block_node(tree, block);
    memcpy(copy.area, tree_block_node(tree, shared).area, copy.area_bytes);
    push_marks_down(tree, copy, path->path[depth].marks);
    point_to(path, handle, depth - 1, block->address);
    cache_put(shared);
    path->path[depth].block = block;
    path->path[depth].marks = 0;
    return tree->sharing->copied(tree, handle, address);
}

int tree_path_own(struct tree_cursor *path, struct journal_handle *handle, struct tree_key key,
                  bool *is_before)
{
    if (tree_cursor_marks(path) == 0)
        return 0;
    for (unsigned depth = 1; depth < path->depth; depth++) {
        int result = path->path[depth].marks != 0 ? copy_node(path, handle, depth) : 0;
        if (result != 0)
            return result;
    }
    int index = tree_node_floor(tree_path_node(path, path->depth - 1), key);
    *is_before = index < 0;
    path->path[path->depth - 1].index = index < 0 ? 0 : (unsigned)index;
    return 0;
}

int tree_own(struct tree *tree, struct journal_handle *handle, struct tree_key key)
{
    TREE_CURSOR(path, tree);
    bool is_before;
    int result = tree_cursor_seek(&path, key, TREE_EXACT);
    return result != 0 ? result : tree_path_own(&path, handle, key, &is_before);
}

static int unlink_last(struct tree_cursor *path, struct journal_handle *handle)
{
    return tree_path_unlink(path, handle, path->depth - 1, path->path[path->depth - 1].index);
}

// The child at the end of the path gets these items, and a header that names this tree's owner.
static int rewrite_child(struct tree_cursor *path, struct journal_handle *handle, uint64_t address,
                         struct tree_node items)
{
    struct tree *tree = path->tree;
    struct cache_block *block;
    cache_forget_shared(tree->cache, address, tree->owner);
    if (tree_node_count(items) == 0) {
        int result = tree->nodes->release(tree->nodes, handle, address);
        return result != 0 ? result : unlink_last(path, handle);
    }
    int result = tree_node_create(tree, handle, address, 0, &block);
    if (result != 0)
        return result;
    memcpy(tree_block_node(tree, block).area, items.area, items.area_bytes);
    cache_put(block);
    point_to(path, handle, path->depth - 1, address);
    return 0;
}

int tree_take_over(struct tree *tree, struct journal_handle *handle, struct tree_key key)
{
    TREE_CURSOR(path, tree);
    struct tree_child child;
    struct cache_block *block;
    struct tree_block_disk copy;
    int result = find_first_shared(&path, key, &child);
    if (result == 0)
        result = tree_read_child(&path, path.depth - 1, path.path[path.depth - 1].index, &block);
    if (result != 0)
        return result;
    memcpy(&copy, block->bytes, sizeof(copy));
    cache_put(block);
    struct tree_node items = {copy.area, sizeof(copy.area)};
    push_marks_down(tree, items, child.marks);
    return rewrite_child(&path, handle, child.address, items);
}

// --- more owners, and fewer ----------------------------------------------------------------------

int tree_cut_shared(struct tree *tree, struct journal_handle *handle, struct tree_key key)
{
    TREE_CURSOR(path, tree);
    struct tree_child child;
    int result = find_first_shared(&path, key, &child);
    return result != 0 ? result : unlink_last(&path, handle);
}

void tree_share_root(struct tree *from, struct tree *to, struct journal_handle *handle)
{
    struct tree_node source = tree_block_node(from, from->root);
    struct tree_node target = tree_block_node(to, to->root);
    CHECK(tree_node_level(source) > 0 && tree_node_count(source) == 1);
    CHECK(tree_node_count(target) == 0 && source.area_bytes == target.area_bytes);
    cache_change(from->root, handle);
    cache_change(to->root, handle);
    set_child(source, 0, tree_node_child(source, 0) | MAP_CHILD_SHARED);
    memcpy(target.area, source.area, source.area_bytes);
    if (!SABOTAGE(map_clone_has_unwritten))
        set_child(target, 0, tree_node_child(target, 0) | MAP_CHILD_CLONED);
    if (!SABOTAGE(map_target_keeps_views))
        cache_forget_nodes(to->cache, to->lock);
}
