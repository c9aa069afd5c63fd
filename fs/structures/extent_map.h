// SPDX-License-Identifier: Apache-2.0
// Where the blocks of a file stand: ITEM_EXTENT items in the inode's tree or its map tree
// (fs/structures/map_tree.h), keyed by their first file block. What no item covers is a hole.
// Unwritten extents are allocated but read as zeros.
//
// Extents never overlap; neighbours that continue each other on the volume with equal flags are
// merged. Written ones may be shared: other files, or this one elsewhere, may own the same blocks,
// so nobody writes there (docs/internals/clones.md). Behind the largest file there is room for what
// the inode owns besides (FORMAT_FILE_SPARE_BLOCK, FORMAT_FILE_PAST_BLOCK): only calls that are
// given such places see it, and it does not count in the inode's blocks. Values from disk are
// checked (length, order, inside a group's data: geometry_is_data_range) and give
// -ERROR_CORRUPT_INODE, logged, if wrong.
//
// The caller holds LOCK_INODE (EXCLUSIVE to change) and for changes has drained the file's passes
// where rule 3 says so. Changes take `inode->space` for tree nodes; data blocks that come free are
// handed to the caller, who gives them to allocator_free in the same handle. All functions may
// wait.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/structures/inode.h"

struct journal_handle;

enum extent_state { EXTENT_HOLE, EXTENT_UNWRITTEN_RUN, EXTENT_WRITTEN_RUN };

struct extent {
    uint64_t file_block;
    uint64_t block_count;
    uint64_t volume_block; // 0 for a hole
    enum extent_state state;
    bool is_shared; // perhaps: others may own its blocks, too
    bool is_frozen; // it is in a shared leaf, which a change must copy
};

static inline uint64_t extent_end(const struct extent *extent)
{
    return extent->file_block + extent->block_count;
}

// One changing call looks at and changes at most this many items; then it says where it stopped.
enum { EXTENT_MAP_STEP_MAX = 16 };

// Longest extent of one item; longer runs are several.
#define EXTENT_BLOCKS_MAX ((uint64_t)1 << 31)

// The run that holds `file_block`, from its start to its end, or the part of the hole from
// `file_block` up to the next extent (or to EXTENT_FILE_BLOCKS, if none follows). In a clone a hole
// may end earlier, where its source has many unwritten extents, and the next one continues it.
#define EXTENT_FILE_BLOCKS FORMAT_FILE_SPARE_BLOCK
int extent_map_lookup(struct inode *inode, uint64_t file_block, struct extent *extent);
// The extent that holds `file_block`, or the first behind it in the same tree; -ENOENT.
int extent_map_find(struct inode *inode, uint64_t file_block, struct extent *extent);
// The block behind the last extent of [file_block, end), or `file_block` if there is none.
int extent_map_end(struct inode *inode, uint64_t file_block, uint64_t end, uint64_t *behind);
// Extents and holes of [file_block, ...) in order, until `emit` returns false or no extent follows.
// The first may begin before `file_block`. A hole is reported where an extent follows it. Its
// parts that end earlier in a clone are `is_frozen`, and may also come behind the last extent.
int extent_map_iterate(struct inode *inode, uint64_t file_block,
                       bool (*emit)(void *context, const struct extent *extent), void *context);
// About how many items it has read for that extent or hole.
unsigned extent_weight(const struct extent *extent);
// The same without holes, of the extents that begin in [file_block, end) in the same tree.
int extent_map_iterate_from(struct inode *inode, uint64_t file_block, uint64_t end,
                            bool (*emit)(void *context, const struct extent *extent),
                            void *context);
// The first written block of [file_block, end_block), or -ENXIO.
int extent_map_seek_data(struct inode *inode, uint64_t file_block, uint64_t end_block,
                         uint64_t *found);

// Maps a hole: `extent` is a run of newly allocated blocks, EXTENT_UNWRITTEN_RUN or
// EXTENT_WRITTEN_RUN. -ERROR_CORRUPT_INODE if any of it is mapped. The block count of the inode
// grows by it. -ERROR_JOURNAL_FULL if it reaches far beyond the hole that extent_map_lookup gives.
int extent_map_insert(struct inode *inode, struct journal_handle *handle,
                      const struct extent *extent);
// Makes unwritten blocks of [file_block, file_block + count) written. Holes and written blocks in
// it stay. `*done` is the block behind the last one looked at: less than the end if there is more
// to do. Extents that lie wholly in the range need no new node.
int extent_map_mark_written(struct inode *inode, struct journal_handle *handle, uint64_t file_block,
                            uint64_t count, uint64_t *done);
// Range `index` of ascending ones, as [*from, *to). False: there is none.
typedef bool extent_map_range_source(void *context, unsigned index, uint64_t *from, uint64_t *to);
// A short cut for scattered writes. Marks the first `*count` ranges, which may be none: as many as
// lie in the middle of unwritten extents of one leaf. It takes one credit and no node.
int extent_map_mark_inside(struct inode *inode, struct journal_handle *handle,
                           extent_map_range_source *find, void *context, unsigned *count);

// Says of [file_block, file_block + count), which lies in one written extent, whether others may
// own its blocks.
int extent_map_set_shared(struct inode *inode, struct journal_handle *handle, uint64_t file_block,
                          uint64_t count, bool is_shared);

// Runs that a change took out of the map, for allocator_free.
struct extent_removal {
    struct extent runs[EXTENT_MAP_STEP_MAX];
    unsigned count;
    bool has_more; // the range still holds extents
};
// What the next extent_map_remove of the same range will take out, so that their groups can be
// locked (allocator_want_free) before the handle: the last extents of [file_block, file_block +
// count), from the end towards the front, clipped to the range, `step_max` (up to
// EXTENT_MAP_STEP_MAX) at most, and in a map tree from one leaf.
int extent_map_plan_removal(struct inode *inode, uint64_t file_block, uint64_t count,
                            unsigned step_max, struct extent_removal *removal);
// Takes out exactly what the plan holds (made under the same hold of the lock). The block count of
// the inode shrinks by it.
int extent_map_remove(struct inode *inode, struct journal_handle *handle,
                      const struct extent_removal *removal);
// A removal and an insertion: `run`, an extent or a part of one, goes into the hole at
// `file_block`, and has `state` there.
int extent_map_move(struct inode *inode, struct journal_handle *handle, const struct extent *run,
                    uint64_t file_block, enum extent_state state);

// Credits and nodes of `change_count` items that come, go or change and stand next to each other.
struct tree_cost extent_map_change_cost(const struct inode *inode, uint32_t change_count);
// Credits and nodes: of extent_map_insert; of extent_map_mark_written; of extent_map_remove with
// `step` runs. The inode's block is included, what allocator_free costs is not.
struct tree_cost extent_map_insert_cost(const struct inode *inode);
struct tree_cost extent_map_mark_cost(const struct inode *inode);
struct tree_cost extent_map_remove_cost(const struct inode *inode, unsigned step);
