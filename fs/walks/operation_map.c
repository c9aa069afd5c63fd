// SPDX-License-Identifier: Apache-2.0
// Both inodes are locked while their nodes are compared, so an address cannot have been reused.
//
// A node tells where its extents begin, not what covers its range: an extent of the leaf before may
// reach into it, in one file only. So a common range starts at a written extent of a common leaf.
#include "fs/walks/operation_map.h"

#include <errno.h>
#include <sys/param.h>

#include "fs/files/live_inode.h"
#include "fs/locks/lock_types.h"
#include "fs/protocol/map_request.h"
#include "fs/structures/map_tree.h"
#include "fs/walks/extent_walk.h"

// Work is counted in extents. Reading a node is worth so many of them.
enum { NODE_WORK = 64 };

struct listing {
    struct inode file, other;
    struct lunfs_map_page *page;
    uint64_t at;             // the page tells of all before this block
    uint64_t comparable_end; // whole blocks of both files; 0 without another one
    uint64_t compared_end;   // extents that begin before this block are in no common leaf
    struct extent candidate; // it may be in one; no blocks: there is none
    int work_left;           // each row costs at least 1
};

static void add_row(struct listing *listing, uint64_t first, uint64_t end, uint64_t place,
                    uint64_t flags)
{
    listing->page->extents[listing->page->count++] =
        (struct lunfs_extent){first * BLOCK_BYTES, end * BLOCK_BYTES, place * BLOCK_BYTES, flags};
}

// --- common nodes --------------------------------------------------------------------------------

struct paths {
    struct map_node own[TREE_LEVELS_MAX]; // by level
    uint64_t common_end;                  // of the highest node on both; 0: there is none
    unsigned common_level;
};

static bool note_own(void *context, const struct map_node *node)
{
    struct paths *paths = context;
    paths->own[node->level] = *node;
    return true;
}

static bool differs(void *context, const struct map_node *node)
{
    struct paths *paths = context;
    const struct map_node *own = &paths->own[node->level];
    if (own->address != node->address)
        return true;
    paths->common_end = MIN(own->end_block, node->end_block);
    paths->common_level = node->level;
    return false;
}

// From the candidate on, and from one common node to the next without reading their leaves.
static int skip_common(struct listing *listing)
{
    uint64_t first = MAX(listing->at, listing->candidate.file_block);
    uint64_t end = listing->candidate.file_block;
    while (end < listing->comparable_end && listing->work_left > 0) {
        struct paths paths = {.own[0].end_block = EXTENT_FILE_BLOCKS};
        int result = map_tree_visit(&listing->file, end, note_own, &paths);
        if (result == 0)
            result = map_tree_visit(&listing->other, end, differs, &paths);
        if (result != 0)
            return result;
        if (paths.common_end <= end) {
            listing->compared_end = paths.own[0].end_block;
            break;
        }
        listing->compared_end = end = MIN(paths.common_end, listing->comparable_end);
        // A page must not end where it began.
        listing->work_left -= end > first ? 1 + (int)paths.common_level * NODE_WORK : 0;
    }
    listing->compared_end = MAX(listing->compared_end, listing->candidate.file_block + 1);
    if (end > first) {
        add_row(listing, first, end, 0, LUNFS_EXTENT_COMMON);
        listing->at = end;
    }
    return 0;
}

// --- extents -------------------------------------------------------------------------------------

static bool add_extent(void *context, const struct extent *extent)
{
    struct listing *listing = context;
    bool is_written = extent->state == EXTENT_WRITTEN_RUN;
    if (is_written && extent->is_frozen && extent->file_block >= listing->compared_end &&
        extent->file_block < listing->comparable_end) {
        listing->candidate = *extent;
        return false;
    }
    struct extent rest = extent_from(extent, listing->at);
    listing->at = extent_end(extent);
    if (is_written)
        add_row(listing, rest.file_block, listing->at, rest.volume_block,
                rest.is_shared ? LUNFS_EXTENT_SHARED : 0);
    listing->work_left -= (int)extent_weight(extent);
    return listing->work_left > 0;
}

static int fill_page(struct listing *listing)
{
    int result = 0;
    while (result == 0 && listing->work_left > 0 && listing->at < EXTENT_FILE_BLOCKS) {
        listing->candidate.block_count = 0;
        result = extent_map_iterate(&listing->file, listing->at, add_extent, listing);
        if (result == 0 && listing->candidate.block_count > 0)
            result = skip_common(listing);
        else if (listing->work_left > 0)
            listing->at = EXTENT_FILE_BLOCKS;
    }
    listing->page->offset =
        listing->at < EXTENT_FILE_BLOCKS ? listing->at * BLOCK_BYTES : LUNFS_MAP_END;
    listing->page->size = inode_size(&listing->file);
    return result;
}

// --- the two files -------------------------------------------------------------------------------

static int compare(struct listing *listing, struct volume *volume, uint64_t other)
{
    int result = live_inode_load(&listing->other, volume, other);
    if (result != 0)
        return result;
    listing->comparable_end =
        MIN(inode_size(&listing->file), inode_size(&listing->other)) / BLOCK_BYTES;
    result = fill_page(listing);
    inode_unload(&listing->other);
    return result;
}

static int flush(struct volume *volume, uint64_t number)
{
    struct extent_walk walk;
    int result = extent_walk_begin(&walk, volume, number);
    if (result == 0 && !inode_is_regular(&walk.inode))
        result = -EINVAL;
    extent_walk_release(&walk);
    return result;
}

int operation_read_map(struct volume *volume, uint64_t inode, uint64_t other,
                       struct lunfs_map_page *page)
{
    struct listing listing = {
        .page = page, .at = page->offset / BLOCK_BYTES, .work_left = LUNFS_MAP_EXTENTS_MAX};
    LOCK_SET(set);
    page->count = 0;
    lock_set_add(&set, lock_name_inode(inode), LOCK_SHARED);
    int result = flush(volume, inode);
    if (result == 0 && other != 0) {
        lock_set_add(&set, lock_name_inode(other), LOCK_SHARED);
        result = flush(volume, other);
    }
    if (result == 0)
        result = lock_set_acquire(&set, volume);
    if (result != 0)
        return result;
    result = live_inode_load(&listing.file, volume, inode);
    if (result == 0) {
        result = other != 0 ? compare(&listing, volume, other) : fill_page(&listing);
        inode_unload(&listing.file);
    }
    lock_set_release(&set);
    return result;
}
