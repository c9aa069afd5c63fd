// SPDX-License-Identifier: Apache-2.0
// Items of the map, one at a time. Every change is put together from two: `trim` takes a part out
// of an item (and leaves what stands before and behind it), `put` adds a run and merges it with its
// neighbours.
#include "fs/structures/extent_map.h"

#include <errno.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/format/format_decode.h"
#include "fs/structures/map_tree.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

static int corrupt(const struct inode *inode, uint64_t file_block, const char *reason)
{
    return cache_report_damage(inode->volume->cache, -ERROR_CORRUPT_INODE,
                               "inode %llu, file block %llu: %s", (unsigned long long)inode->number,
                               (unsigned long long)file_block, reason);
}

static struct tree_key key_of(uint64_t file_block)
{
    return TREE_KEY(ITEM_EXTENT, file_block, 0);
}

static struct tree *tree_of(struct inode *inode, uint64_t file_block)
{
    return file_block < EXTENT_FILE_BLOCKS && inode_has_map_tree(inode) ? &inode->map
                                                                        : &inode->tree;
}

// --- finding ---------------------------------------------------------------------------------

// A hole ends after so many hidden extents (rule 94). A first write allocates it, and up to 255
// blocks in front of it.
enum { HOLE_HIDDEN_MAX = 64 };
_Static_assert(HOLE_HIDDEN_MAX + 256 <= FORMAT_MAP_COVERED_MAX, "a filled hole covers too many");

// The extent at a cursor; -ENOENT if an item of another kind stands there. A hidden one is a hole
// of no blocks.
static int decode(const struct inode *inode, const struct tree_cursor *cursor,
                  struct extent *extent)
{
    if (cursor->key.kind != ITEM_EXTENT)
        return -ENOENT;
    if (cursor->key.major < EXTENT_FILE_BLOCKS && tree_cursor_is_hidden(cursor)) {
        *extent = (struct extent){.file_block = cursor->key.major, .is_frozen = true};
        return 0;
    }
    struct format_item item = {
        .key = {cursor->key.kind, cursor->key.minor, cursor->key.major},
        .value = cursor->value,
        .length = (uint16_t)cursor->length,
    };
    struct format_extent decoded;
    const char *reason = NULL;
    const struct geometry *g = &inode->volume->geometry;
    int result = format_extent_decode(&item, g, &decoded, &reason);
    if (result != 0) {
        volume_look(inode->volume); // it may stand in a new group
        result = format_extent_decode(&item, g, &decoded, &reason);
    }
    if (result != 0)
        return corrupt(inode, cursor->key.major, reason);
    if (cursor->tree == &inode->map && decoded.file_block >= EXTENT_FILE_BLOCKS)
        return corrupt(inode, decoded.file_block, "an extent is beyond the maximum file size");
    bool is_frozen = tree_cursor_marks(cursor) != 0;
    bool is_unwritten = (decoded.flags & EXTENT_UNWRITTEN) != 0;
    *extent = (struct extent){
        .file_block = decoded.file_block,
        .block_count = decoded.block_count,
        .volume_block = decoded.start_block,
        .state = is_unwritten ? EXTENT_UNWRITTEN_RUN : EXTENT_WRITTEN_RUN,
        .is_shared = (decoded.flags & EXTENT_SHARED) != 0 || (is_frozen && !is_unwritten),
        .is_frozen = is_frozen,
    };
    return 0;
}

static bool is_hidden(const struct extent *extent)
{
    return extent->state == EXTENT_HOLE;
}

static int next(struct inode *inode, struct tree_cursor *cursor, struct extent *extent)
{
    int result = tree_cursor_next(cursor);
    return result != 0 ? result : decode(inode, cursor, extent);
}

static int previous(struct inode *inode, struct tree_cursor *cursor, struct extent *extent)
{
    int result = tree_cursor_previous(cursor);
    return result != 0 ? result : decode(inode, cursor, extent);
}

static int seek_item(struct inode *inode, struct tree_cursor *cursor, uint64_t file_block,
                     enum tree_seek how, struct extent *extent)
{
    int result = tree_cursor_seek(cursor, key_of(file_block), how);
    return result != 0 ? result : decode(inode, cursor, extent);
}

// A file may have millions: others have their turn now and then.
static void pause_after_many(const struct inode *inode, unsigned seen)
{
    enum { EXTENTS_BEFORE_PAUSE = 1024 };
    struct scheduler *scheduler = inode->volume->scheduler;
    if (seen % EXTENTS_BEFORE_PAUSE == 0 && coroutine_current(scheduler) != NULL)
        coroutine_pause(scheduler);
}

// From the cursor's item back to one that is not hidden. -ENOENT: none can reach `file_block`.
static int pass_hidden_back(struct inode *inode, struct tree_cursor *cursor, uint64_t file_block,
                            struct extent *extent)
{
    unsigned count_max = SABOTAGE(map_looks_back_little) ? 8 : FORMAT_MAP_COVERED_MAX, count = 0;
    int result = 0;
    for (unsigned seen = 1; result == 0 && is_hidden(extent); seen++) {
        pause_after_many(inode, seen);
        count += extent->file_block <= file_block;
        result = count > count_max ? -ENOENT : previous(inode, cursor, extent);
    }
    return result;
}

// The same forwards. -ENOENT: none begins before `end`.
static int pass_hidden(struct inode *inode, struct tree_cursor *cursor, uint64_t end,
                       struct extent *extent)
{
    int result = 0;
    for (unsigned seen = 1; result == 0 && is_hidden(extent); seen++) {
        pause_after_many(inode, seen);
        result = extent->file_block < end ? next(inode, cursor, extent) : -ENOENT;
    }
    return result;
}

// The last extent that begins before `end`, unless it is too far in front to reach `file_block`.
static int seek_last(struct inode *inode, struct tree_cursor *cursor, uint64_t file_block,
                     uint64_t end, struct extent *extent)
{
    int result = seek_item(inode, cursor, end - 1, TREE_FLOOR, extent);
    return result != 0 ? result : pass_hidden_back(inode, cursor, file_block, extent);
}

// The extent that holds `file_block`, or else the first item behind it, which may be hidden. The
// cursor stands on it.
static int seek(struct inode *inode, struct tree_cursor *cursor, uint64_t file_block,
                struct extent *extent)
{
    int result = seek_item(inode, cursor, file_block, TREE_FLOOR, extent);
    if (result == 0 && !is_hidden(extent))
        return extent_end(extent) > file_block ? 0 : next(inode, cursor, extent);
    if (result == 0)
        result = pass_hidden_back(inode, cursor, file_block, extent);
    if (result == -ENOENT || (result == 0 && extent_end(extent) <= file_block))
        return seek_item(inode, cursor, file_block, TREE_CEILING, extent);
    return result;
}

// To the item at which a hole ends that has reached the cursor's.
static int seek_hole_end(struct inode *inode, struct tree_cursor *cursor, struct extent *extent)
{
    int result = 0;
    for (unsigned i = 0; result == 0 && is_hidden(extent) && i < HOLE_HIDDEN_MAX; i++)
        result = next(inode, cursor, extent);
    return result;
}

static struct extent hole(uint64_t file_block, uint64_t end)
{
    return (struct extent){.file_block = file_block, .block_count = end - file_block};
}

int extent_map_lookup(struct inode *inode, uint64_t file_block, struct extent *extent)
{
    CHECK(file_block < EXTENT_FILE_BLOCKS);
    TREE_CURSOR(cursor, tree_of(inode, file_block));
    int result = seek(inode, &cursor, file_block, extent);
    if (result == 0)
        result = seek_hole_end(inode, &cursor, extent);
    if (result == -ENOENT || (result == 0 && extent->file_block >= EXTENT_FILE_BLOCKS))
        *extent = hole(file_block, EXTENT_FILE_BLOCKS);
    else if (result == 0 && extent->file_block > file_block)
        *extent = hole(file_block, extent->file_block);
    return result == -ENOENT ? 0 : result;
}

// May give -ENOENT in place of an extent that begins at `end` or behind it.
static int find_before(struct inode *inode, uint64_t file_block, uint64_t end,
                       struct extent *extent)
{
    TREE_CURSOR(cursor, tree_of(inode, file_block));
    int result = seek(inode, &cursor, file_block, extent);
    return result != 0 ? result : pass_hidden(inode, &cursor, end, extent);
}

int extent_map_find(struct inode *inode, uint64_t file_block, struct extent *extent)
{
    return find_before(inode, file_block, FORMAT_FILE_BLOCKS_END, extent);
}

int extent_map_end(struct inode *inode, uint64_t file_block, uint64_t end, uint64_t *behind)
{
    struct extent last;
    TREE_CURSOR(cursor, tree_of(inode, file_block));
    *behind = file_block;
    int result = seek_last(inode, &cursor, file_block, end, &last);
    if (result == 0 && extent_end(&last) > file_block)
        *behind = extent_end(&last);
    return result == -ENOENT ? 0 : result;
}

int extent_map_iterate(struct inode *inode, uint64_t file_block,
                       bool (*emit)(void *context, const struct extent *extent), void *context)
{
    TREE_CURSOR(cursor, tree_of(inode, file_block));
    struct extent extent;
    uint64_t at = file_block;
    int result = seek(inode, &cursor, file_block, &extent);
    for (unsigned seen = 0; result == 0; result = next(inode, &cursor, &extent)) {
        result = seek_hole_end(inode, &cursor, &extent);
        if (result != 0 || extent.file_block >= EXTENT_FILE_BLOCKS)
            break;
        if (seen > 0 && extent.file_block < at && !is_hidden(&extent))
            return corrupt(inode, extent.file_block, "two extents overlap");
        struct extent gap = hole(at, MAX(at, extent.file_block));
        gap.is_frozen = is_hidden(&extent);
        if (gap.block_count > 0 && !emit(context, &gap))
            return 0;
        if (!is_hidden(&extent) && !emit(context, &extent))
            return 0;
        at = MAX(at, extent_end(&extent));
        pause_after_many(inode, ++seen);
    }
    return result == -ENOENT ? 0 : result;
}

unsigned extent_weight(const struct extent *extent)
{
    return extent->state != EXTENT_HOLE ? 1 : extent->is_frozen ? HOLE_HIDDEN_MAX : 0;
}

int extent_map_iterate_from(struct inode *inode, uint64_t file_block, uint64_t end,
                            bool (*emit)(void *context, const struct extent *extent), void *context)
{
    TREE_CURSOR(cursor, tree_of(inode, file_block));
    struct extent extent;
    int result = seek_item(inode, &cursor, file_block, TREE_CEILING, &extent);
    for (unsigned hidden = 0; result == 0 && extent.file_block < end;) {
        if (is_hidden(&extent))
            pause_after_many(inode, ++hidden);
        else if (!emit(context, &extent))
            break;
        result = next(inode, &cursor, &extent);
    }
    return result == -ENOENT ? 0 : result;
}

struct seeking {
    uint64_t file_block;
    uint64_t end_block;
    uint64_t found;
    bool is_found;
};

static bool seek_written(void *context, const struct extent *extent)
{
    struct seeking *seeking = context;
    if (extent->file_block >= seeking->end_block)
        return false;
    if (extent->state != EXTENT_WRITTEN_RUN)
        return true;
    uint64_t from = seeking->file_block;
    seeking->found = extent->file_block > from ? extent->file_block : from;
    seeking->is_found = true;
    return false;
}

int extent_map_seek_data(struct inode *inode, uint64_t file_block, uint64_t end_block,
                         uint64_t *found)
{
    struct seeking seeking = {.file_block = file_block, .end_block = end_block};
    int result = extent_map_iterate(inode, file_block, seek_written, &seeking);
    if (result != 0)
        return result;
    *found = seeking.found;
    return seeking.is_found ? 0 : -ENXIO;
}

// --- changing items --------------------------------------------------------------------------

static struct extent_disk encode(const struct extent *extent)
{
    uint32_t flags = extent->state == EXTENT_UNWRITTEN_RUN ? EXTENT_UNWRITTEN : 0;
    return (struct extent_disk){
        .start_block = le64_make(extent->volume_block),
        .block_count = le32_make((uint32_t)extent->block_count),
        .flags = le32_make(flags | (extent->is_shared ? EXTENT_SHARED : 0)),
    };
}

static int insert_item(struct inode *inode, struct journal_handle *handle,
                       const struct extent *extent)
{
    struct extent_disk disk = encode(extent);
    return tree_insert(tree_of(inode, extent->file_block), handle, key_of(extent->file_block),
                       &disk, sizeof(disk));
}

static int replace_item(struct inode *inode, struct journal_handle *handle,
                        const struct extent *extent)
{
    struct extent_disk disk = encode(extent);
    return tree_replace(tree_of(inode, extent->file_block), handle, key_of(extent->file_block),
                        &disk, sizeof(disk));
}

// The item that began at `from` becomes `extent`.
static int move_item(struct inode *inode, struct journal_handle *handle, uint64_t from,
                     const struct extent *extent)
{
    struct extent_disk disk = encode(extent);
    return tree_move(tree_of(inode, from), handle, key_of(from), key_of(extent->file_block), &disk,
                     sizeof(disk));
}

// Part of an extent: [from, to).
static struct extent part_of(const struct extent *extent, uint64_t from, uint64_t to)
{
    return (struct extent){
        .file_block = from,
        .block_count = to - from,
        .volume_block = extent->volume_block + (from - extent->file_block),
        .state = extent->state,
        .is_shared = extent->is_shared,
        .is_frozen = extent->is_frozen,
    };
}

// Takes [from, to) out of the item `extent`.
static int trim(struct inode *inode, struct journal_handle *handle, const struct extent *extent,
                uint64_t from, uint64_t to)
{
    struct extent before = part_of(extent, extent->file_block, from);
    struct extent behind = part_of(extent, to, extent_end(extent));
    if (before.block_count == 0 && behind.block_count == 0)
        return tree_delete(tree_of(inode, extent->file_block), handle, key_of(extent->file_block));
    if (before.block_count == 0)
        return move_item(inode, handle, extent->file_block, &behind);
    int result = replace_item(inode, handle, &before);
    if (result == 0 && behind.block_count > 0)
        result = insert_item(inode, handle, &behind);
    return result;
}

// The usual change of a random write, with one way down the tree: [from, to) is cut out of the
// middle of the extent at the cursor, and stays as a written one if `is_kept`. False: it takes
// `trim` and `put`.
static bool divide(struct tree_cursor *cursor, struct journal_handle *handle,
                   const struct extent *extent, uint64_t from, uint64_t to, bool is_kept)
{
    struct extent parts[] = {part_of(extent, extent->file_block, from), part_of(extent, from, to),
                             part_of(extent, to, extent_end(extent))};
    struct extent_disk disks[3];
    struct tree_item items[3];
    unsigned count = 0;
    if (from <= extent->file_block || to >= extent_end(extent))
        return false;
    parts[1].state = EXTENT_WRITTEN_RUN;
    for (unsigned i = 0; i < 3; i++) {
        disks[i] = encode(&parts[i]);
        if (i != 1 || is_kept)
            items[count++] =
                (struct tree_item){key_of(parts[i].file_block), &disks[i], sizeof(disks[i])};
    }
    return tree_cursor_divide(cursor, handle, items, count);
}

static bool continues(const struct extent *a, const struct extent *b)
{
    return a->block_count > 0 && b->block_count > 0 && a->state == b->state &&
           a->is_shared == b->is_shared && extent_end(a) == b->file_block &&
           a->volume_block + a->block_count == b->volume_block &&
           a->block_count + b->block_count <= EXTENT_BLOCKS_MAX;
}

// The extents before and behind a run of a hole, if they may touch it; counts of 0 where there is
// none. `*covered`: the hidden extents that begin in the run.
static int find_neighbours(struct inode *inode, const struct extent *run, struct extent *left,
                           struct extent *right, unsigned *covered)
{
    struct extent found = {.state = EXTENT_HOLE};
    *left = *right = (struct extent){0};
    TREE_CURSOR(cursor, tree_of(inode, run->file_block));
    int result = seek_item(inode, &cursor, run->file_block, TREE_FLOOR, &found);
    bool is_next_to = result == 0 && !is_hidden(&found);
    if (result == 0)
        result = pass_hidden_back(inode, &cursor, run->file_block, &found);
    if (result == 0)
        *left = found;
    if (result == 0 || result == -ENOENT)
        result = is_next_to ? next(inode, &cursor, &found)
                            : seek_item(inode, &cursor, run->file_block, TREE_CEILING, &found);
    for (*covered = 0; result == 0 && is_hidden(&found) && found.file_block < extent_end(run);
         ++*covered)
        result = next(inode, &cursor, &found);
    if (result != 0 && result != -ENOENT)
        return result;
    if (result == 0 && !is_hidden(&found))
        *right = found;
    bool overlaps = (left->block_count > 0 && extent_end(left) > run->file_block) ||
                    (right->block_count > 0 && right->file_block < extent_end(run));
    return overlaps ? corrupt(inode, run->file_block, "the range to map is already mapped") : 0;
}

// Whether `left`, an item, can grow by `right`: no leaf would have to be copied for that, and they
// do not cover more hidden extents than `right` does. An error says no.
static bool may_join(struct inode *inode, const struct extent *left, const struct extent *right)
{
    struct extent last;
    if (left->is_frozen || !continues(left, right))
        return false;
    TREE_CURSOR(cursor, tree_of(inode, left->file_block));
    return cursor.tree != &inode->map || SABOTAGE(map_joins_over_hidden) ||
           (seek_item(inode, &cursor, extent_end(left) - 1, TREE_FLOOR, &last) == 0 &&
            !is_hidden(&last));
}

// Adds a run, merged with its neighbours if they allow it.
static int put(struct inode *inode, struct journal_handle *handle, const struct extent *run)
{
    struct extent left, right;
    unsigned covered;
    int result = find_neighbours(inode, run, &left, &right, &covered);
    if (result != 0 || covered > FORMAT_MAP_COVERED_MAX)
        return result != 0 ? result : -ERROR_JOURNAL_FULL;
    struct extent merged = *run;
    bool joins_left = may_join(inode, &left, &merged);
    if (joins_left)
        merged = (struct extent){left.file_block,   left.block_count + merged.block_count,
                                 left.volume_block, left.state,
                                 left.is_shared,    false};
    bool joins_right = !right.is_frozen && covered == 0 && continues(&merged, &right);
    if (joins_right)
        merged.block_count += right.block_count;
    if (joins_left && joins_right)
        result = tree_delete(tree_of(inode, right.file_block), handle, key_of(right.file_block));
    if (result != 0)
        return result;
    if (joins_left)
        return replace_item(inode, handle, &merged);
    if (joins_right)
        return move_item(inode, handle, right.file_block, &merged);
    return insert_item(inode, handle, &merged);
}

// --- the map's changes -------------------------------------------------------------------------

static void count_blocks(struct inode *inode, const struct extent *run, int sign)
{
    if (run->file_block >= EXTENT_FILE_BLOCKS || map_tree_is_dying(inode))
        return;
    inode_add_blocks(inode, sign * (int64_t)run->block_count);
    if (run->state == EXTENT_UNWRITTEN_RUN)
        map_tree_note_unwritten(inode, run->file_block, run->block_count, sign);
}

int extent_map_insert(struct inode *inode, struct journal_handle *handle,
                      const struct extent *extent)
{
    CHECK(extent->block_count > 0 && extent->block_count <= EXTENT_BLOCKS_MAX);
    CHECK(extent->state != EXTENT_HOLE && extent_end(extent) <= FORMAT_FILE_BLOCKS_END);
    int result = put(inode, handle, extent);
    if (result != 0)
        return result;
    inode_change(inode, handle);
    count_blocks(inode, extent, 1);
    return 0;
}

// A whole item gets other flags. Nothing is inserted, so this needs no node (rule 86).
static int restate(struct inode *inode, struct journal_handle *handle, const struct extent *extent)
{
    struct extent merged = *extent, left = {0}, right = {0};
    int result = find_before(inode, extent_end(extent), 0, &right);
    merged.is_frozen = false; // its own leaf is changed anyway
    if (result == 0 && !right.is_frozen && may_join(inode, &merged, &right)) {
        merged.block_count += right.block_count;
        result = tree_delete(tree_of(inode, right.file_block), handle, key_of(right.file_block));
    }
    if ((result == 0 || result == -ENOENT) && extent->file_block > 0)
        result = find_before(inode, extent->file_block - 1, 0, &left);
    if (result != 0 && result != -ENOENT)
        return result;
    if (!may_join(inode, &left, &merged))
        return replace_item(inode, handle, &merged);
    left.block_count += merged.block_count;
    result = tree_delete(tree_of(inode, extent->file_block), handle, key_of(extent->file_block));
    return result != 0 ? result : replace_item(inode, handle, &left);
}

// [from, to) of an extent is written from now on, and shared or not.
static int write_part(struct inode *inode, struct journal_handle *handle,
                      const struct extent *extent, uint64_t from, uint64_t to, bool is_shared)
{
    struct extent written = part_of(extent, from, to);
    written.state = EXTENT_WRITTEN_RUN;
    written.is_shared = is_shared;
    if (extent->state == EXTENT_UNWRITTEN_RUN)
        map_tree_note_unwritten(inode, from, to - from, -1);
    if (written.block_count == extent->block_count)
        return restate(inode, handle, &written);
    int result = trim(inode, handle, extent, from, to);
    return result != 0 ? result : put(inode, handle, &written);
}

int extent_map_set_shared(struct inode *inode, struct journal_handle *handle, uint64_t file_block,
                          uint64_t count, bool is_shared)
{
    struct extent extent;
    int result = extent_map_find(inode, file_block, &extent);
    if (result != 0 && result != -ENOENT)
        return result;
    if (result != 0 || extent.file_block > file_block || extent_end(&extent) < file_block + count ||
        extent.state != EXTENT_WRITTEN_RUN)
        return corrupt(inode, file_block, "an expected extent is missing");
    if (extent.is_shared == is_shared)
        return 0;
    return write_part(inode, handle, &extent, file_block, file_block + count, is_shared);
}

int extent_map_mark_inside(struct inode *inode, struct journal_handle *handle,
                           extent_map_range_source *find, void *context, unsigned *count)
{
    enum { STEPS_MAX = 4 }; // then a new way down the tree is as cheap
    struct extent extent;
    uint64_t from, to;
    *count = 0;
    if (!find(context, 0, &from, &to))
        return 0;
    TREE_CURSOR(cursor, tree_of(inode, from));
    int result = seek(inode, &cursor, from, &extent);
    while (result == 0 && extent.state == EXTENT_UNWRITTEN_RUN && !extent.is_shared &&
           divide(&cursor, handle, &extent, from, to, true)) {
        map_tree_note_unwritten(inode, from, to - from, -1);
        extent = part_of(&extent, to, extent_end(&extent));
        if (!find(context, ++*count, &from, &to))
            break;
        for (unsigned i = 0; result == 0 && i < STEPS_MAX && extent_end(&extent) <= from &&
                             !tree_cursor_ends_leaf(&cursor);
             i++)
            result = next(inode, &cursor, &extent);
    }
    return result == -ENOENT ? 0 : result;
}

int extent_map_mark_written(struct inode *inode, struct journal_handle *handle, uint64_t file_block,
                            uint64_t count, uint64_t *done)
{
    uint64_t end = file_block + count;
    CHECK(end >= file_block && end <= EXTENT_FILE_BLOCKS);
    uint64_t at = file_block;
    for (int looked = 0; at < end && looked < EXTENT_MAP_STEP_MAX; looked++) {
        struct extent extent;
        int result = find_before(inode, at, end, &extent);
        if (result == -ENOENT || (result == 0 && extent.file_block >= end)) {
            at = end;
            break;
        }
        if (result != 0)
            return result;
        uint64_t from = extent.file_block > at ? extent.file_block : at;
        uint64_t to = extent_end(&extent) < end ? extent_end(&extent) : end;
        if (extent.state == EXTENT_UNWRITTEN_RUN)
            result = write_part(inode, handle, &extent, from, to, false);
        if (result != 0)
            return result;
        at = to;
    }
    *done = at;
    return 0;
}

// A range does not go on from the file to what the inode owns besides.
static uint64_t range_end(uint64_t file_block, uint64_t count)
{
    bool is_in_file = file_block < EXTENT_FILE_BLOCKS;
    uint64_t most = (is_in_file ? EXTENT_FILE_BLOCKS : FORMAT_FILE_BLOCKS_END) - file_block;
    return file_block + (count < most ? count : most);
}

static uint64_t leaf_of(const struct tree_cursor *cursor)
{
    return cursor->path[cursor->depth - 1].block->address;
}

int extent_map_plan_removal(struct inode *inode, uint64_t file_block, uint64_t count,
                            unsigned step_max, struct extent_removal *removal)
{
    CHECK(step_max > 0 && step_max <= EXTENT_MAP_STEP_MAX && file_block < FORMAT_FILE_BLOCKS_END);
    uint64_t end = range_end(file_block, count);
    removal->count = 0;
    removal->has_more = false;
    if (end == file_block)
        return 0;
    TREE_CURSOR(cursor, tree_of(inode, file_block));
    struct extent extent;
    int result = seek_last(inode, &cursor, file_block, end, &extent);
    uint64_t leaf = result == 0 ? leaf_of(&cursor) : 0;
    while (result == 0 && extent_end(&extent) > file_block) {
        if (extent_end(&extent) > end && removal->count > 0)
            return corrupt(inode, extent.file_block, "two extents overlap");
        removal->has_more =
            removal->count == step_max || (cursor.tree == &inode->map && leaf_of(&cursor) != leaf);
        if (removal->has_more)
            return 0;
        uint64_t from = extent.file_block > file_block ? extent.file_block : file_block;
        uint64_t to = extent_end(&extent) < end ? extent_end(&extent) : end;
        removal->runs[removal->count++] = part_of(&extent, from, to);
        end = from;
        result = previous(inode, &cursor, &extent);
        if (result == 0)
            result = pass_hidden_back(inode, &cursor, file_block, &extent);
    }
    return result == -ENOENT ? 0 : result;
}

static int remove_run(struct inode *inode, struct journal_handle *handle, const struct extent *run)
{
    struct extent extent;
    TREE_CURSOR(cursor, tree_of(inode, run->file_block));
    int result = seek(inode, &cursor, run->file_block, &extent);
    if (result != 0 && result != -ENOENT)
        return result;
    if (result != 0 || extent.file_block > run->file_block || extent_end(&extent) < extent_end(run))
        return corrupt(inode, run->file_block, "extents overlap");
    if (divide(&cursor, handle, &extent, run->file_block, extent_end(run), false))
        return 0;
    tree_cursor_deinit(&cursor);
    return trim(inode, handle, &extent, run->file_block, extent_end(run));
}

int extent_map_remove(struct inode *inode, struct journal_handle *handle,
                      const struct extent_removal *removal)
{
    inode_change(inode, handle);
    for (unsigned i = 0; i < removal->count; i++) {
        int result = remove_run(inode, handle, &removal->runs[i]);
        if (result != 0)
            return result;
        count_blocks(inode, &removal->runs[i], -1);
    }
    return 0;
}

int extent_map_move(struct inode *inode, struct journal_handle *handle, const struct extent *run,
                    uint64_t file_block, enum extent_state state)
{
    struct extent_removal removal = {.runs = {*run}, .count = 1};
    struct extent extent = *run;
    int result = extent_map_remove(inode, handle, &removal);
    extent.file_block = file_block;
    extent.state = state;
    return result != 0 ? result : extent_map_insert(inode, handle, &extent);
}

// --- costs -----------------------------------------------------------------------------------

struct tree_cost extent_map_change_cost(const struct inode *inode, uint32_t change_count)
{
    const struct tree *taller =
        tree_level(&inode->map) > tree_level(&inode->tree) ? &inode->map : &inode->tree;
    struct tree_cost cost =
        tree_run_cost(taller, change_count, change_count * sizeof(struct extent_disk));
    // A copy is changed in place of its shared node, but it adds a debt. And leaves between shared
    // ones are not merged, so each extent may have its own.
    if (inode_has_map_tree(inode) && change_count > 0)
        cost.credits += tree_change_cost(&inode->tree, 1).credits + change_count / 3;
    return cost;
}

struct tree_cost extent_map_insert_cost(const struct inode *inode)
{
    return extent_map_change_cost(inode, 2);
}

struct tree_cost extent_map_mark_cost(const struct inode *inode)
{
    return extent_map_change_cost(inode, 4 * EXTENT_MAP_STEP_MAX);
}

struct tree_cost extent_map_remove_cost(const struct inode *inode, unsigned step)
{
    return extent_map_change_cost(inode, 2 * step);
}
