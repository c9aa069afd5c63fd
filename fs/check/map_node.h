// SPDX-License-Identifier: Apache-2.0
// One step down a map tree that may be hostile (fs/format/format_map.h), for the check and for the
// repair. A walk of such steps ends for the reasons in fs/check/tree_walk.h.
#pragma once

#include "fs/check/compact/subtree_cache.h"
#include "fs/format/format_map.h"

struct check;

enum { MAP_LEVEL_ANY = -1 };

// What the way to a node says of it.
struct map_place {
    uint64_t block;
    uint64_t marks; // of all pointers on the way
    int level;
    struct format_key
        key; // of the pointer. As in fs/tree, no key below it is lower, not even a first one
    uint64_t low, end; // file blocks between which its keys lie
};

static inline struct map_place map_place_top(uint64_t block, uint64_t marks)
{
    return (struct map_place){
        .block = block, .marks = marks, .level = MAP_LEVEL_ANY, .end = UINT64_MAX};
}

struct map_place map_place_of_child(const struct map_place *parent, const struct format_node *node,
                                    unsigned index);
// The subtree at `place`, if it need not be read: it is known to be sound, it fits there behind an
// extent that ends at `extents_end`, and the file owns no unwritten extent in it. Otherwise NULL.
const struct subtree *map_place_find_known(const struct check *check, const struct map_place *place,
                                           uint64_t extents_end);

// The first file block whose key is not below `key`.
uint64_t map_key_position(struct format_key key);
// Reads the node at `place` of that inode's map into `disk`. NULL, or what is wrong with it.
const char *map_node_read(struct check *check, uint64_t inode, const struct map_place *place,
                          struct tree_block_disk *disk, struct format_node *node);
// A subtree of the node alone, with its keys but no blocks.
struct subtree map_node_subtree(uint64_t block, const struct format_node *node);

static inline bool map_item_is_file_extent(const struct format_item *item)
{
    return item->key.kind == ITEM_EXTENT && item->key.major < FORMAT_FILE_SPARE_BLOCK;
}

static inline bool map_pointer_lacks_shared(uint64_t pointer)
{
    return (pointer & MAP_CHILD_MARKS) == MAP_CHILD_CLONED;
}
