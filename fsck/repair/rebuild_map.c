// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/rebuild_map.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/check.h"
#include "fs/check/map_node.h"
#include "fsck/repair/losses.h"
#include "fsck/repair/rebuild_extents.h"

struct mending {
    const struct rebuild_request *request;
    struct tree_build *build;
    struct rebuild_extents extents;
    int result;
    uint64_t key_end; // behind the last key of the leaves that were read
};

static void keep_pointer(const struct map_place *place, struct tree_build_items *items)
{
    le64_t pointer = le64_make(place->block | place->marks);
    tree_build_items_add(items, &place->key, &pointer, sizeof(pointer));
}

static bool skip_if_sound(struct mending *mending, const struct map_place *place)
{
    const struct rebuild_request *request = mending->request;
    const struct subtree *known = map_place_find_known(request->check, place, mending->extents.end);
    if (known == NULL || (request->has_end && known->written_end > request->file_block_end))
        return false;
    if (request->forbidden_count > 0 && !block_set_has(request->uncontested, place->block))
        return false;
    mending->extents.end = MAX(mending->extents.end, known->written_end);
    return true;
}

// Adds the marks that the pointer has lost. Another inode's node is accepted only if it is shared
// already or nobody has it, since a stray pointer must not give one file the data of another.
static bool read_node(const struct mending *mending, struct map_place *place,
                      struct tree_block_disk *disk, struct format_node *node)
{
    struct check *check = mending->request->check;
    bool is_shared = block_set_has(&check->shared_nodes, place->block);
    if (map_node_read(check, mending->request->number, place, disk, node) == NULL) {
        place->marks |= is_shared ? MAP_CHILD_SHARED : 0;
        return true;
    }
    place->marks = MAP_CHILD_MARKS;
    return map_node_read(check, mending->request->number, place, disk, node) == NULL &&
           (is_shared || space_is_unclaimed(&check->space, place->block));
}

static bool mend_node(struct mending *mending, const struct map_place *place,
                      const struct format_node *node, struct tree_build_items *items);

// Each of these adds what stays to `items`, and tells whether that differs from what is there.
static bool mend_child(struct mending *mending, struct map_place place,
                       struct tree_build_items *items)
{
    // An extent may reach beyond the next key, and so may the key of a piece that stays of it.
    bool needs_higher_key = place.low < mending->key_end;
    if (!needs_higher_key && skip_if_sound(mending, &place)) {
        keep_pointer(&place, items);
        return false;
    }
    CLEANUP_FREE struct tree_block_disk *disk = memory_new(sizeof(*disk));
    struct format_node node;
    struct tree_build_items own = {.count = 0};
    uint64_t marks = place.marks, contested = mending->extents.contested_count;
    if (!read_node(mending, &place, disk, &node)) {
        losses_add_range(mending->request->check, mending->request->number, place.low, place.end);
        return true;
    }
    bool is_changed = mend_node(mending, &place, &node, &own) || needs_higher_key;
    if (node.level == 0 && own.count > 0)
        mending->key_end = own.items[own.count - 1].key.major + 1;
    if (!is_changed)
        keep_pointer(&place, items);
    else if (mending->result == 0)
        mending->result = tree_build_level(mending->build, node.level, &own, items);
    tree_build_items_deinit(&own);
    if (mending->request->forbidden_count > 0 && mending->extents.contested_count == contested)
        block_set_add(mending->request->uncontested, place.block);
    return is_changed || place.marks != marks;
}

static bool mend_leaf(struct rebuild_extents *extents, const struct map_place *place,
                      const struct format_node *node, struct tree_build_items *items)
{
    extents->items = items;
    extents->marks = place->marks;
    extents->is_changed = false;
    for (unsigned i = 0; i < node->item_count; i++) {
        struct format_item item = format_node_item(node, i);
        if (map_item_is_file_extent(&item))
            rebuild_extents_take(extents, &item);
        else
            extents->is_changed = true;
    }
    return extents->is_changed;
}

static bool mend_node(struct mending *mending, const struct map_place *place,
                      const struct format_node *node, struct tree_build_items *items)
{
    bool is_changed = false;
    if (node->level == 0)
        return mend_leaf(&mending->extents, place, node, items);
    for (unsigned i = 0; i < node->item_count; i++) {
        is_changed |= mend_child(mending, map_place_of_child(place, node, i), items);
        is_changed |= map_pointer_lacks_shared(format_node_child(node, i));
    }
    return is_changed;
}

int rebuild_map(const struct rebuild_request *request, uint64_t released_end,
                struct tree_build *build)
{
    struct mending mending = {.request = request,
                              .build = build,
                              .extents = {.request = request, .released_end = released_end}};
    struct map_place place = map_place_top(request->number, 0);
    struct tree_build_items items = {.count = 0};
    struct format_node root;
    bool is_changed = format_node_open(&root, build->root, build->root_bytes, NULL) < 0 ||
                      mend_node(&mending, &place, &root, &items);
    if (is_changed && mending.result == 0)
        mending.result = tree_build_from_level(build, &items, items.count > 0 ? root.level : 0);
    tree_build_items_deinit(&items);
    return mending.result < 0 ? mending.result : is_changed;
}
