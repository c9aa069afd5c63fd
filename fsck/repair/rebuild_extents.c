// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/rebuild_extents.h"

#include <string.h>

#include "fs/check/check.h"
#include "fs/check/passes/inode_items.h"
#include "fs/format/format_map.h"
#include "fsck/repair/losses.h"

static void note_loss(const struct rebuild_extents *kept, const struct format_extent *extent,
                      uint64_t skip, uint64_t end)
{
    if ((extent->flags & EXTENT_UNWRITTEN) == 0)
        losses_add_range(kept->request->check, kept->request->number, extent->file_block + skip,
                         extent->file_block + end);
}

// Its length may be what is wrong with it.
static void note_invalid(const struct rebuild_extents *kept, const struct format_item *item)
{
    struct extent_disk disk = {};
    if (item->length == sizeof(disk))
        memcpy(&disk, item->value, sizeof(disk));
    uint32_t count = le32_get(disk.block_count);
    if (item->key.major < FORMAT_FILE_SPARE_BLOCK)
        losses_add_range(kept->request->check, kept->request->number, item->key.major,
                         count > 0 ? item->key.major + count : UINT64_MAX);
}

static bool take_once(const struct rebuild_forbidden *forbidden, uint64_t block)
{
    uint64_t bit = block - forbidden->block;
    if (forbidden->is_taken == NULL || forbidden->is_taken[bit / 8] >> (bit % 8) & 1)
        return false;
    forbidden->is_taken[bit / 8] |= (uint8_t)(1u << (bit % 8));
    return true;
}

static bool may_have(const struct rebuild_request *request, uint64_t block)
{
    for (size_t i = 0; i < request->forbidden_count; i++) {
        const struct rebuild_forbidden *forbidden = &request->forbidden[i];
        if (block >= forbidden->block && block - forbidden->block < forbidden->count &&
            !take_once(forbidden, block))
            return false;
    }
    return true;
}

static void keep_piece(struct rebuild_extents *kept, const struct format_extent *extent,
                       uint32_t skip, uint32_t count)
{
    struct format_key key = {.kind = ITEM_EXTENT, .major = extent->file_block + skip};
    struct extent_disk disk = {
        .start_block = le64_make(extent->start_block + skip),
        .block_count = le32_make(count),
        .flags = le32_make(extent->flags),
    };
    tree_build_items_add(kept->items, &key, &disk, sizeof(disk));
    if (key.major < FORMAT_FILE_SPARE_BLOCK)
        kept->block_count += count;
}

// Asked once for each block: one that may be had once is taken by the answer.
static void keep_allowed(struct rebuild_extents *kept, const struct format_extent *extent,
                         uint32_t skip, uint32_t end)
{
    uint32_t start = skip;
    for (uint32_t i = skip; i < end; i++) {
        if (may_have(kept->request, extent->start_block + i))
            continue;
        if (start < i)
            keep_piece(kept, extent, start, i - start);
        note_loss(kept, extent, i, i + 1);
        start = i + 1;
        kept->is_changed = true;
    }
    if (start < end)
        keep_piece(kept, extent, start, end - start);
}

static uint32_t blocks_before(const struct format_extent *extent, uint64_t file_block)
{
    uint64_t count = file_block > extent->file_block ? file_block - extent->file_block : 0;
    return count < extent->block_count ? (uint32_t)count : extent->block_count;
}

static bool is_contested(const struct overlaps *overlaps, const struct format_extent *extent)
{
    for (size_t i = 0; i < overlaps->count; i++) {
        const struct overlap *overlap = &overlaps->overlaps[i];
        if (extent->start_block < overlap->block + overlap->count &&
            overlap->block < extent->start_block + extent->block_count)
            return true;
    }
    return false;
}

void rebuild_extents_take(struct rebuild_extents *kept, const struct format_item *item)
{
    const struct rebuild_request *request = kept->request;
    struct format_extent extent;
    uint32_t cut_count;
    if (inode_items_decode_extent(request->check, item, &extent, &cut_count, NULL) < 0) {
        note_invalid(kept, item);
        kept->is_changed = true;
        return;
    }
    kept->is_changed |= cut_count > 0;
    note_loss(kept, &extent, extent.block_count, (uint64_t)extent.block_count + cut_count);
    if ((extent.flags & EXTENT_UNWRITTEN) == 0)
        extent.flags |= kept->marks != 0 ? EXTENT_SHARED : 0;
    else if (format_map_hides_unwritten(kept->marks, extent.file_block, kept->released_end))
        return;
    uint32_t skip = blocks_before(&extent, kept->end);
    uint32_t end =
        request->has_end ? blocks_before(&extent, request->file_block_end) : extent.block_count;
    note_loss(kept, &extent, 0, skip);
    if (skip > 0 || end < extent.block_count)
        kept->is_changed = true;
    if (skip >= end)
        return;
    kept->end = extent.file_block + end;
    if (request->forbidden_count > 0 && is_contested(&request->check->overlaps, &extent)) {
        kept->contested_count++;
        keep_allowed(kept, &extent, skip, end);
    } else {
        keep_piece(kept, &extent, skip, end - skip);
    }
}
