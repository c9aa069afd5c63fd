// SPDX-License-Identifier: Apache-2.0
#include "fs/check/passes/inode_items.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "fs/check/check.h"
#include "fs/check/passes/directory_entries.h"
#include "fs/check/passes/inode_map.h"
#include "fs/check/passes/inode_path.h"
#include "fs/check/tree_walk.h"

typedef unsigned long long ull;

enum { INLINE_BYTES_MAX = FORMAT_SYMLINK_BYTES_MAX };

// One for each inode: clearing the buffers would take longer than most checks.
struct inode_items *inode_items_new(struct check *check, uint64_t number)
{
    struct inode_items *items = malloc(sizeof(*items));
    CHECK(items != NULL);
    memset(items, 0, offsetof(struct inode_items, access_list));
    items->check = check;
    items->number = number;
    return items;
}

bool inode_items_node(struct tree_walk *walk, uint64_t block)
{
    struct inode_items *items = walk->context;
    items->node_count++;
    space_add(&walk->check->space, block, 1, SPACE_TREE, items->number);
    return true;
}

// --- extents ---------------------------------------------------------------------------------

// Added slots and indirect LUNs have their space in a file without a name until the superblock says
// that they are there. From then on the file's end leaves it to them.
void inode_items_add_space(struct inode_items *items, const struct format_extent *extent)
{
    enum space_use use = (extent->flags & EXTENT_SHARED) != 0 ? SPACE_SHARED : SPACE_DATA;
    uint64_t block = extent->start_block, count = extent->block_count;
    bool is_orphan = (items->inode.flags & INODE_FLAG_ORPHAN) != 0, is_slots, is_aside;
    for (uint64_t run; count > 0; block += run, count -= run) {
        run = geometry_added_slots_run(&items->check->geometry, block, count, &is_slots);
        run = lun_tables_aside_run(&items->check->lun_tables, block, run, &is_aside);
        if (!(is_slots || is_aside) || !is_orphan)
            space_add(&items->check->space, block, run, use, items->number);
    }
}

int inode_items_decode_extent(const struct check *check, const struct format_item *item,
                              struct format_extent *extent, uint32_t *cut_count,
                              const char **reason)
{
    const struct geometry *g = &check->geometry;
    int result = format_extent_decode(item, g, extent, reason);
    *cut_count = 0;
    if (result == 0 || !check->options->may_shrink)
        return result;
    struct geometry endless = *g;
    endless.block_count = FORMAT_BLOCK_COUNT_MAX;
    endless.ag_count = UINT32_MAX;
    if (format_extent_decode(item, &endless, extent, NULL) != 0)
        return result;
    uint32_t last = g->ag_count - 1;
    uint64_t end = geometry_ag_first_block(g, last) + geometry_ag_block_count(g, last);
    uint32_t kept = extent->start_block < end ? (uint32_t)(end - extent->start_block) : 0;
    *cut_count = extent->block_count - kept;
    extent->block_count = kept;
    return 0;
}

static void report_cut(struct inode_items *items, uint64_t block, const struct format_extent *kept,
                       uint32_t cut_count)
{
    bool has_data =
        (kept->flags & EXTENT_UNWRITTEN) == 0 && kept->file_block < FORMAT_FILE_SPARE_BLOCK;
    TEXT(path, 1024);
    inode_path_to_text(items->check, items->number, &path);
    problem_report(&items->check->problems, PROBLEM_EXTENT_CUT, block,
                   "inode %llu, %llu bytes of %s at offset %llu of %s", (ull)items->number,
                   (ull)cut_count * BLOCK_BYTES, has_data ? "data" : "unused space",
                   (ull)(kept->file_block + kept->block_count) * BLOCK_BYTES, path.bytes);
}

bool inode_items_read_extent(struct inode_items *items, uint64_t block,
                             const struct format_item *item, struct format_extent *extent,
                             uint32_t *cut_count)
{
    const char *reason = NULL;
    if (inode_items_decode_extent(items->check, item, extent, cut_count, &reason) < 0) {
        problem_report(&items->check->problems, PROBLEM_EXTENT, block, "inode %llu: %s",
                       (ull)items->number, reason);
        return false;
    }
    if (*cut_count > 0)
        report_cut(items, block, extent, *cut_count);
    return true;
}

bool inode_items_follow(struct inode_items *items, uint64_t block,
                        const struct format_extent *extent, uint64_t *end)
{
    bool follows = extent->file_block >= *end;
    lost_nodes_pass(&items->check->lost_nodes, items->number, extent->file_block);
    if (!follows)
        problem_report(&items->check->problems, PROBLEM_EXTENT_OVERLAP, block,
                       "inode %llu, file block %llu", (ull)items->number, (ull)extent->file_block);
    *end = extent->file_block + extent->block_count;
    return follows;
}

static void take_extent(struct inode_items *items, uint64_t block, const struct format_item *item)
{
    struct format_extent extent;
    uint32_t cut_count;
    if (!inode_items_read_extent(items, block, item, &extent, &cut_count))
        return;
    inode_items_follow(items, block, &extent, &items->extents_end);
    if (extent.file_block < FORMAT_FILE_SPARE_BLOCK)
        items->extent_blocks += (uint64_t)extent.block_count + cut_count;
    inode_items_add_space(items, &extent);
}

// --- inline content --------------------------------------------------------------------------

static void report_inline(struct inode_items *items, uint64_t block, const char *reason)
{
    items->inline_is_broken = true;
    problem_report(&items->check->problems, PROBLEM_INLINE_CONTENT, block, "inode %llu: %s",
                   (ull)items->number, reason);
}

// Chunks are numbered from 0, full but for the last one.
static const char *inline_broken(const struct inode_items *items, const struct format_item *item)
{
    if (item->key.major != 0 || item->key.minor != items->inline_chunks)
        return "a chunk of the inline data is missing";
    if (items->inline_bytes != (uint64_t)items->inline_chunks * TREE_VALUE_BYTES_MAX)
        return "a chunk of the inline data is too short";
    if (item->length == 0 || items->inline_bytes + item->length > INLINE_BYTES_MAX)
        return "the inline data has the wrong length";
    if (S_ISREG(items->inode.mode) && items->inline_chunks > 0)
        return "the file has too much inline data";
    if (S_ISLNK(items->inode.mode) && memchr(item->value, 0, item->length) != NULL)
        return "the symbolic link's target contains a NUL byte";
    return NULL;
}

static bool take_inline(struct inode_items *items, uint64_t block, const struct format_item *item)
{
    const char *reason = items->inline_is_broken ? NULL : inline_broken(items, item);
    if (reason != NULL)
        report_inline(items, block, reason);
    if (items->inline_is_broken)
        return false;
    items->inline_chunks++;
    items->inline_bytes += item->length;
    return true;
}

static void compare_inline(struct inode_items *items)
{
    const struct format_inode *inode = &items->inode;
    const char *reason = NULL;
    if (items->inline_is_broken)
        return;
    if (S_ISLNK(inode->mode) && items->inline_bytes != inode->size)
        reason = "the length of the symbolic link's target differs from the inode size";
    else if (items->inline_bytes > inode->size)
        reason = "the inline data is longer than the file";
    else if (items->inline_bytes > 0 && (items->extent_blocks > 0 || items->has_map_extents))
        reason = "the file has both inline data and extents";
    else if (S_ISREG(inode->mode) && items->inline_bytes > 0 && inode->size > TREE_VALUE_BYTES_MAX)
        reason = "the file is too large to have inline data";
    if (reason != NULL)
        report_inline(items, items->number, reason);
}

// --- extended attributes -----------------------------------------------------------------------

static void report_xattr(const struct inode_items *items, uint64_t block, const char *reason)
{
    problem_report(&items->check->problems, PROBLEM_XATTR, block, "inode %llu: %s",
                   (ull)items->number, reason);
}

static const char *take_first_chunk(struct inode_items *items, uint64_t block,
                                    const struct format_item *item)
{
    struct format_xattr xattr;
    const char *reason = NULL;
    if (format_xattr_decode(item, &xattr, &reason) < 0)
        return reason;
    uint64_t hash =
        format_name_hash(items->check->geometry.hash_key, xattr.name, xattr.name_length);
    if (item->key.major != hash)
        problem_report(&items->check->problems, PROBLEM_XATTR_HASH, block, "inode %llu",
                       (ull)items->number);
    items->xattr_count++;
    items->xattr_major = item->key.major;
    items->xattr_minor = item->key.minor + 1;
    items->xattr_left = xattr.value_length - xattr.part_length;
    access_list_begin(&items->access_list, &xattr);
    return NULL;
}

static const char *take_further_chunk(struct inode_items *items, const struct format_item *item)
{
    if (item->key.major != items->xattr_major || item->key.minor != items->xattr_minor ||
        item->length == 0 || item->length > items->xattr_left)
        return "unexpected value chunk";
    items->xattr_minor++;
    items->xattr_left -= item->length;
    access_list_add(&items->access_list, item->value, item->length);
    return NULL;
}

// When the value is whole.
static void compare_access_list(struct inode_items *items, uint64_t block)
{
    struct acl acl;
    const char *reason = NULL;
    enum access_list_verdict verdict =
        access_list_judge(&items->access_list, items->inode.mode, &acl, &reason);
    if (verdict != ACCESS_LIST_SOUND)
        problem_report(&items->check->problems,
                       verdict == ACCESS_LIST_INVALID ? PROBLEM_ACL : PROBLEM_ACL_MODE, block,
                       "inode %llu, %s: %s", (ull)items->number, items->access_list.name, reason);
}

static bool take_xattr(struct inode_items *items, uint64_t block, const struct format_item *item)
{
    bool is_first = (item->key.minor & 0xffff) == 0;
    const char *reason = NULL;
    if (is_first && items->xattr_left > 0)
        report_xattr(items, block, "the previous attribute is truncated");
    if (is_first)
        items->xattr_left = 0;
    reason = is_first ? take_first_chunk(items, block, item) : take_further_chunk(items, item);
    if (reason != NULL)
        report_xattr(items, block, reason);
    else if (items->xattr_left == 0)
        compare_access_list(items, block);
    return reason == NULL;
}

static void compare_xattrs(const struct inode_items *items)
{
    if (items->xattr_left > 0)
        report_xattr(items, items->number, "the last attribute is truncated");
    if (items->xattr_count != items->inode.xattr_count)
        problem_report(&items->check->problems, PROBLEM_XATTR_COUNT, items->number,
                       "inode %llu: recorded %u, counted %u", (ull)items->number,
                       items->inode.xattr_count, items->xattr_count);
}

// --- all kinds -------------------------------------------------------------------------------

static bool kind_fits(const struct format_key *key, const struct format_inode *inode)
{
    uint32_t mode = inode->mode;
    bool has_map = (inode->flags & INODE_FLAG_MAP_TREE) != 0;
    switch (key->kind) {
    case ITEM_XATTR:
        return true;
    case ITEM_INLINE:
        return S_ISREG(mode) || S_ISLNK(mode);
    case ITEM_EXTENT:
        return S_ISREG(mode) && (!has_map || key->major >= FORMAT_FILE_SPARE_BLOCK);
    case ITEM_DEBT:
        return has_map;
    case ITEM_DIRENT:
        return S_ISDIR(mode);
    default:
        return false;
    }
}

bool inode_items_judge(struct inode_items *items, uint64_t block, const struct format_item *item)
{
    bool fits = kind_fits(&item->key, &items->inode);
    if (!fits)
        problem_report(&items->check->problems, PROBLEM_ITEM_KIND, block, "inode %llu, kind %u",
                       (ull)items->number, item->key.kind);
    if (fits && item->key.kind == ITEM_INLINE)
        return take_inline(items, block, item);
    if (fits && item->key.kind == ITEM_XATTR)
        return take_xattr(items, block, item);
    return fits;
}

bool inode_items_item(struct tree_walk *walk, uint64_t block, const struct format_item *item)
{
    struct inode_items *items = walk->context;
    bool is_chunk = item->key.kind == ITEM_INLINE || item->key.kind == ITEM_XATTR;
    if (is_chunk && check_probe(items->check) != NULL) // those before it may not have been seen
        return true;
    if (!inode_items_judge(items, block, item))
        return true;
    if (item->key.kind == ITEM_EXTENT)
        take_extent(items, block, item);
    else if (item->key.kind == ITEM_DIRENT)
        directory_entries_take(items, block, item);
    else if (item->key.kind == ITEM_DEBT)
        inode_map_take_debt(items, block, item);
    return true;
}

void inode_items_end(struct inode_items *items)
{
    uint64_t block_count = items->node_count + items->extent_blocks + items->map_blocks;
    compare_inline(items);
    compare_xattrs(items);
    if (block_count != items->inode.block_count)
        problem_report(&items->check->problems, PROBLEM_BLOCK_COUNT, items->number,
                       "inode %llu: recorded %llu, counted %llu", (ull)items->number,
                       (ull)items->inode.block_count, (ull)block_count);
    if (items->unwritten_blocks != items->inode.unwritten_blocks)
        problem_report(&items->check->problems, PROBLEM_UNWRITTEN_COUNT, items->number,
                       "inode %llu: recorded %llu, counted %llu", (ull)items->number,
                       (ull)items->inode.unwritten_blocks, (ull)items->unwritten_blocks);
    if (S_ISDIR(items->inode.mode) && items->entry_count != items->inode.size)
        problem_report(&items->check->problems, PROBLEM_DIRECTORY_SIZE, items->number,
                       "inode %llu: recorded %llu, counted %llu", (ull)items->number,
                       (ull)items->inode.size, (ull)items->entry_count);
}
