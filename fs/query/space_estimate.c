// SPDX-License-Identifier: Apache-2.0
#include "fs/query/space_estimate.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "fs/format/format_map.h"

enum {
    LEAVES_MAX = 16, // that are read of one tree
    LOOKUPS_MIN = 2, // of reference counts, in each of them
    THICK_PERCENT_MIN = 90,
};

// --- nodes ---------------------------------------------------------------------------------------

// `owner` names the object. `node` is in `buffer` afterwards, which may hold the parent before.
static int read_child(struct space_reader *reader, struct space_place owner,
                      const struct format_node *parent, unsigned index,
                      struct tree_block_disk *buffer, struct format_node *node)
{
    uint8_t level = parent->level - 1;
    owner.address = format_node_child(parent, index) & ~MAP_CHILD_MARKS;
    owner.type = BLOCK_TYPE_TREE_NODE;
    if (!geometry_is_data_range(reader->geometry, owner.address, 1))
        return -ERROR_CORRUPT_TREE;
    int result = reader->read(reader, &owner, buffer);
    if (result == 0)
        result = format_node_open(node, buffer->area, sizeof(buffer->area), NULL);
    return result == 0 && node->level != level ? -ERROR_CORRUPT_TREE : result;
}

// How many of the node's keys are not above `key`.
static unsigned count_up_to(const struct format_node *node, const struct format_key *key)
{
    unsigned count = 0;
    for (; count < node->item_count; count++) {
        struct format_item item = format_node_item(node, count);
        if (format_key_compare(&item.key, key) > 0)
            break;
    }
    return count;
}

static struct space_place place_of(enum block_type type, uint64_t address, uint64_t owner)
{
    return (struct space_place){address, type, owner, type, false};
}

static int has_other_owner(struct space_reader *reader, uint64_t block, bool *has)
{
    const struct format_key key = {.kind = ITEM_REFERENCE, .major = block};
    struct format_node node;
    uint32_t group;
    uint64_t block_count, owner_count;
    *has = false;
    if (!geometry_ag_of_block(reader->geometry, block, &group))
        return -ERROR_CORRUPT_TREE;
    CLEANUP_FREE struct ag_header_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct space_place place =
        place_of(BLOCK_TYPE_AG_HEADER, geometry_ag_first_block(reader->geometry, group), group);
    int result = reader->read(reader, &place, disk);
    if (result == 0)
        result = format_node_open(&node, disk->reference_root, sizeof(disk->reference_root), NULL);
    while (result == 0 && node.level > 0)
        result = read_child(reader, place, &node, MAX(count_up_to(&node, &key), 1) - 1,
                            (struct tree_block_disk *)disk, &node);
    if (result != 0 || count_up_to(&node, &key) == 0)
        return result;
    struct format_item item = format_node_item(&node, count_up_to(&node, &key) - 1);
    result = format_reference_decode(&item, &block_count, &owner_count, NULL);
    *has = result == 0 && block - item.key.major < block_count && owner_count > 1;
    return result;
}

// --- one file ------------------------------------------------------------------------------------

struct walk {
    struct space_reader *reader;
    const struct format_inode *inode;
    uint64_t first; // extents count from this file block on
    double blocks, shared;
    uint32_t phase; // of the last lookup
};

// How the walk has come to a node.
struct way {
    uint64_t marks;
    bool is_shared;  // the node or one above it has another owner
    double weight;   // how many nodes it stands for
    unsigned budget; // leaves that may be read below it
};

// Whether the index is among `wanted` that are spread evenly over `count`.
static bool is_sampled(unsigned index, unsigned count, unsigned wanted)
{
    return (index * wanted + count / 2) / count != ((index + 1) * wanted + count / 2) / count;
}

// `block_count` is 0 if the item has no blocks that count.
static int decode_extent(const struct walk *walk, const struct way *way,
                         const struct format_item *item, struct format_extent *extent)
{
    *extent = (struct format_extent){};
    if (item->key.kind != ITEM_EXTENT)
        return 0;
    int result = format_extent_decode(item, walk->reader->geometry, extent, NULL);
    uint64_t before = walk->first - MIN(walk->first, extent->file_block);
    extent->block_count -= (uint32_t)MIN(before, extent->block_count);
    if ((extent->flags & EXTENT_UNWRITTEN) != 0 &&
        format_map_hides_unwritten(way->marks, extent->file_block, walk->inode->released_end))
        extent->block_count = 0;
    return result;
}

static bool may_be_shared(const struct way *way, const struct format_extent *extent)
{
    return extent->block_count > 0 && (extent->flags & EXTENT_UNWRITTEN) == 0 &&
           ((extent->flags & EXTENT_SHARED) != 0 || way->marks != 0 ||
            extent->file_block >= FORMAT_FILE_PAST_BLOCK);
}

// Where in its part the next lookup is, from 0 to 1. A fixed place would meet only one kind of
// extent if shared and unshared ones alternate. Steps of the golden ratio have no short period.
static double next_phase(struct walk *walk)
{
    walk->phase += 0x9e3779b9;
    return walk->phase / 0x1p32;
}

// Each lookup is for one extent in an equal part of the `doubtful` blocks.
static int add_shared_extents(struct walk *walk, const struct way *way,
                              const struct format_node *leaf, uint64_t doubtful)
{
    double part = (double)doubtful / MAX(way->budget, LOOKUPS_MIN), end = 0;
    double part_first = 0, next = part * next_phase(walk);
    for (unsigned i = 0; i < leaf->item_count; i++) {
        struct format_item item = format_node_item(leaf, i);
        struct format_extent extent;
        bool is_shared = true;
        if (decode_extent(walk, way, &item, &extent) != 0 || !may_be_shared(way, &extent))
            continue;
        end += extent.block_count;
        if (next < end && !way->is_shared) {
            int result = has_other_owner(walk->reader, extent.start_block, &is_shared);
            if (result != 0)
                return result;
        }
        while (next < end) {
            walk->shared += is_shared ? way->weight * part : 0;
            part_first += part;
            next = part_first + part * next_phase(walk);
        }
    }
    return 0;
}

// A debt holds one node.
static int add_leaf(struct walk *walk, const struct way *way, const struct format_node *leaf)
{
    uint64_t doubtful = 0;
    for (unsigned i = 0; i < leaf->item_count; i++) {
        struct format_item item = format_node_item(leaf, i);
        struct format_extent extent;
        int result = decode_extent(walk, way, &item, &extent);
        if (result != 0)
            return result;
        walk->blocks += way->weight * (extent.block_count + (item.key.kind == ITEM_DEBT));
        doubtful += may_be_shared(way, &extent) ? extent.block_count : 0;
    }
    return doubtful > 0 ? add_shared_extents(walk, way, leaf, doubtful) : 0;
}

static int add_node(struct walk *walk, const struct way *way, const struct format_node *node);

static int add_child(struct walk *walk, struct way way, const struct format_node *parent,
                     unsigned index)
{
    CLEANUP_FREE struct tree_block_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct space_place place = place_of(BLOCK_TYPE_INODE, 0, walk->inode->number);
    uint64_t child = format_node_child(parent, index);
    struct format_node node;
    way.marks |= child & MAP_CHILD_MARKS;
    place.is_shared = way.marks != 0;
    int result = read_child(walk->reader, place, parent, index, disk, &node);
    if (result == 0 && way.marks != 0 && !way.is_shared)
        result = has_other_owner(walk->reader, child & ~MAP_CHILD_MARKS, &way.is_shared);
    if (result != 0)
        return result;
    if (walk->first == 0) {
        walk->blocks += way.weight;
        walk->shared += way.is_shared ? way.weight : 0;
    }
    return add_node(walk, &way, &node);
}

static int add_node(struct walk *walk, const struct way *way, const struct format_node *node)
{
    const struct format_key first = {.kind = ITEM_EXTENT, .major = walk->first};
    if (node->level == 0)
        return add_leaf(walk, way, node);
    unsigned skipped = MAX(count_up_to(node, &first), 1) - 1, count = node->item_count - skipped;
    unsigned wanted = MIN(count, way->budget);
    CHECK(wanted > 0); // format_node_open refuses an empty inner node
    const struct way below = {way->marks, way->is_shared, way->weight * count / wanted,
                              way->budget / wanted};
    int result = 0;
    for (unsigned i = 0; i < count && result == 0; i++) {
        if (is_sampled(i, count, wanted))
            result = add_child(walk, below, node, skipped + i);
    }
    return result;
}

static int add_tree(struct walk *walk, const void *root, size_t root_bytes)
{
    struct format_node node;
    int result = format_node_open(&node, root, root_bytes, NULL);
    return result != 0 ? result
                       : add_node(walk, &(struct way){.weight = 1, .budget = LEAVES_MAX}, &node);
}

// Forged trees may claim any number.
static uint64_t rounded(const struct space_reader *reader, double block_count)
{
    return (uint64_t)MIN(block_count + 0.5, (double)reader->geometry->block_count);
}

static int add_file(struct space_reader *reader, const struct inode_disk *disk,
                    const struct format_inode *inode, uint64_t first, struct space_estimate *sum)
{
    struct walk walk = {.reader = reader, .inode = inode, .first = first};
    int result = add_tree(&walk, disk->root, sizeof(disk->root));
    if (result == 0 && (inode->flags & INODE_FLAG_MAP_TREE) != 0 && first < FORMAT_FILE_SPARE_BLOCK)
        result = add_tree(&walk, disk->map_root, sizeof(disk->map_root));
    sum->block_count += rounded(reader, walk.blocks);
    sum->shared_count += rounded(reader, MIN(walk.shared, walk.blocks));
    return result;
}

static int read_inode(struct space_reader *reader, uint64_t number, struct inode_disk *disk,
                      struct format_inode *inode)
{
    const struct space_place place = place_of(BLOCK_TYPE_INODE, number, number);
    if (!geometry_is_data_range(reader->geometry, number, 1))
        return -ERROR_BLOCK_RANGE;
    int result = reader->read(reader, &place, disk);
    return result != 0 ? result : format_inode_decode(disk, reader->geometry, inode, NULL);
}

int space_estimate_thick_shared(struct space_reader *reader, uint64_t number, uint64_t *block_count)
{
    CLEANUP_FREE struct inode_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct space_estimate all = {}, past = {};
    struct format_inode inode;
    int result = read_inode(reader, number, disk, &inode);
    if (result == 0 && S_ISREG(inode.mode) && (inode.mode & (S_IWUSR | S_IWGRP | S_IWOTH)) != 0 &&
        (inode.flags & INODE_FLAG_IMMUTABLE) == 0 &&
        inode.block_count >= inode.size / BLOCK_BYTES * THICK_PERCENT_MIN / 100)
        result = add_file(reader, disk, &inode, 0, &all);
    if (result == 0 && all.shared_count > 0)
        result = add_file(reader, disk, &inode, FORMAT_FILE_SPARE_BLOCK, &past);
    *block_count = all.shared_count - MIN(all.shared_count, past.shared_count);
    return result;
}

// --- an orphan list ------------------------------------------------------------------------------

static uint64_t first_block_to_go(const struct format_inode *inode)
{
    if (inode->link_count == 0)
        return 0;
    return inode->truncate_size == FORMAT_TRUNCATE_NOTHING
               ? FORMAT_FILE_PAST_BLOCK
               : howmany(inode->truncate_size, BLOCK_BYTES);
}

// The inode may be newer than the list, and no longer be on it.
static int add_orphan(struct space_reader *reader, const struct format_item *item, uint32_t slot,
                      struct space_freeing *sum)
{
    CLEANUP_FREE struct inode_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct format_inode inode;
    uint64_t generation;
    int result = format_orphan_decode(item, &generation, NULL);
    if (result == 0)
        result = read_inode(reader, item->key.major, disk, &inode);
    if (result != 0 || inode.generation != generation || (inode.flags & INODE_FLAG_ORPHAN) == 0 ||
        inode.orphan_slot != slot)
        return result;
    sum->file_count++;
    sum->blocks.block_count += inode.link_count == 0;
    return add_file(reader, disk, &inode, first_block_to_go(&inode), &sum->blocks);
}

// False: the time is up.
static bool add_orphans(struct space_reader *reader, const struct format_node *node, uint32_t slot,
                        struct space_freeing *sum)
{
    CLEANUP_FREE struct tree_block_disk *disk = block_buffer_new(BLOCK_BYTES);
    for (unsigned i = 0; i < node->item_count; i++) {
        struct format_item item = format_node_item(node, i);
        struct format_node child;
        int result = node->level == 0 ? add_orphan(reader, &item, slot, sum)
                                      : read_child(reader, place_of(BLOCK_TYPE_SLOT_STATE, 0, slot),
                                                   node, i, disk, &child);
        sum->is_partial |= result != 0;
        if (result == -ETIMEDOUT ||
            (result == 0 && node->level > 0 && !add_orphans(reader, &child, slot, sum)))
            return false;
    }
    return true;
}

void space_estimate_freeing(struct space_reader *reader, uint32_t slot, struct space_freeing *sum)
{
    CLEANUP_FREE struct slot_state_disk *disk = block_buffer_new(BLOCK_BYTES);
    const struct space_place place =
        place_of(BLOCK_TYPE_SLOT_STATE, geometry_slot_state_block(reader->geometry, slot), slot);
    struct format_node root;
    if (reader->read(reader, &place, disk) != 0 ||
        format_node_open(&root, disk->orphan_root, sizeof(disk->orphan_root), NULL) != 0)
        sum->is_partial = true;
    else
        add_orphans(reader, &root, slot, sum);
}
