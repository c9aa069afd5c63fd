// SPDX-License-Identifier: Apache-2.0
// The items of one inode's tree, in their order: extents, inline content, attributes, directory
// entries. Each is checked alone and against the ones before it; what they add up to is compared
// with the inode's fields at the end.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/check/passes/access_list.h"
#include "fs/format/format_decode.h"

struct check;
struct tree_walk;

enum { SAME_HASH_NAMES_MAX = 256 };

// All zero but for the two buffers at the end (inode_items_new).
struct inode_items {
    struct check *check;
    struct format_inode inode;
    uint64_t number;

    uint64_t node_count; // blocks of the tree
    uint64_t extent_blocks;
    uint64_t extents_end;                  // file block behind the last extent
    uint64_t map_blocks, unwritten_blocks; // what the map tree adds to the inode's two counts
    bool has_map_extents;
    uint64_t inline_bytes;
    uint32_t inline_chunks;
    bool inline_is_broken;

    uint32_t xattr_count;
    uint64_t xattr_major; // of the attribute whose chunks come
    uint32_t xattr_minor; // of the next chunk
    uint32_t xattr_left;  // bytes of its value that are still to come

    uint64_t entry_count;
    uint64_t entry_major; // of the names below
    uint32_t name_count;

    struct access_list access_list; // the attribute, if it is one
    struct {
        uint8_t length;
        uint8_t bytes[FORMAT_NAME_BYTES_MAX];
    } names[SAME_HASH_NAMES_MAX];
};

// Release with free().
struct inode_items *inode_items_new(struct check *check, uint64_t number);

// Callbacks of a tree_walk whose context is a struct inode_items.
bool inode_items_node(struct tree_walk *walk, uint64_t block);
bool inode_items_item(struct tree_walk *walk, uint64_t block, const struct format_item *item);
// Whether the item can stay: its kind, and what inline content and attributes say. Extents and
// entries are the caller's.
bool inode_items_judge(struct inode_items *items, uint64_t block, const struct format_item *item);
// format_extent_decode. With --shrink an extent that reaches beyond the last group is no error: it
// is cut there, perhaps to nothing, and `cut_count` is the number of blocks that it has lost.
int inode_items_decode_extent(const struct check *check, const struct format_item *item,
                              struct format_extent *extent, uint32_t *cut_count,
                              const char **reason);
// The same, and reports what is wrong with the item in `block`. False: it is no extent.
bool inode_items_read_extent(struct inode_items *items, uint64_t block,
                             const struct format_item *item, struct format_extent *extent,
                             uint32_t *cut_count);
// Moves `*end` behind the extent. False, and reported, if the extent begins before it.
bool inode_items_follow(struct inode_items *items, uint64_t block,
                        const struct format_extent *extent, uint64_t *end);
void inode_items_add_space(struct inode_items *items, const struct format_extent *extent);
// After the walk: compares the sums. Not called if the tree is damaged.
void inode_items_end(struct inode_items *items);
