// SPDX-License-Identifier: Apache-2.0
// Raising and lowering are the same: the items around a range are read, the new ones are worked out
// in memory, and what differs is written.
//
//   items        [ 2        ]      [ 3 ]
//   range              [──── one more ────)
//   new items    [ 2  ][ 3  ][ 2  ][ 4 ][2]
#include "fs/allocator/reference_counts.h"

#include <errno.h>

#include "base/check.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/allocator/free_extents.h"
#include "fs/format/format_decode.h"

// Read at most; a range with more is changed in several goes.
enum { ITEMS_MAX = 8 };

struct items {
    struct reference old[ITEMS_MAX]; // ascending
    unsigned old_count;
    struct reference made[2 * ITEMS_MAX + 3];
    unsigned made_count;
};

void reference_counts_init(struct reference_counts *references, const struct free_extents *extents)
{
    references->tree = extents->tree;
    references->tree.area_offset = offsetof(struct ag_header_disk, reference_root);
    references->tree.area_bytes = sizeof(((struct ag_header_disk *)0)->reference_root);
    references->first_block = extents->first_block;
    references->block_count = extents->block_count;
}

static uint64_t end_of(const struct reference *item)
{
    return item->start_block + item->block_count;
}

static struct tree_key key_of(uint64_t block)
{
    return TREE_KEY(ITEM_REFERENCE, block, 0);
}

static uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t greater(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

// --- reading items -------------------------------------------------------------------------------

static int corrupt(const struct reference_counts *references, uint64_t block, const char *reason)
{
    return cache_report_damage(references->tree.cache, -ERROR_CORRUPT_FREE_SPACE,
                               "allocation group at block %llu, block %llu: %s",
                               (unsigned long long)references->first_block,
                               (unsigned long long)block, reason);
}

static int decode(const struct reference_counts *references, const struct tree_cursor *cursor,
                  struct reference *found)
{
    struct format_item item = {
        .key = {cursor->key.kind, cursor->key.minor, cursor->key.major},
        .value = cursor->value,
        .length = (uint16_t)cursor->length,
    };
    const char *reason = NULL;
    if (item.key.kind != ITEM_REFERENCE)
        return corrupt(references, cursor->key.major,
                       "unexpected item type in the reference count tree");
    found->start_block = item.key.major;
    if (format_reference_decode(&item, &found->block_count, &found->count, &reason) != 0)
        return corrupt(references, found->start_block, reason);
    uint64_t end = references->first_block + references->block_count;
    if (found->start_block <= references->first_block || found->start_block >= end ||
        found->block_count > end - found->start_block)
        return corrupt(references, found->start_block, "a shared extent is outside its group");
    return 0;
}

static int next(struct reference_counts *references, struct tree_cursor *cursor,
                struct reference *found)
{
    int result = tree_cursor_next(cursor);
    return result != 0 ? result : decode(references, cursor, found);
}

// The first item that ends at `block` or behind it.
static int seek_touching(struct reference_counts *references, struct tree_cursor *cursor,
                         uint64_t block, struct reference *found)
{
    int result = tree_cursor_seek(cursor, key_of(block), TREE_FLOOR);
    if (result == -ENOENT)
        result = tree_cursor_seek(cursor, key_of(block), TREE_CEILING);
    if (result == 0)
        result = decode(references, cursor, found);
    if (result == 0 && end_of(found) < block)
        result = next(references, cursor, found);
    return result;
}

int reference_counts_find(struct reference_counts *references, uint64_t block,
                          struct reference *found)
{
    TREE_CURSOR(cursor, &references->tree);
    int result = seek_touching(references, &cursor, block, found);
    if (result == 0 && end_of(found) == block)
        result = next(references, &cursor, found);
    return result;
}

// Items that touch [block, end), from the front. `*end` is brought down to where they are known.
static int read_forwards(struct reference_counts *references, uint64_t block, uint64_t *end,
                         struct items *items)
{
    struct reference item;
    TREE_CURSOR(cursor, &references->tree);
    int result = seek_touching(references, &cursor, block, &item);
    while (result == 0 && item.start_block <= *end) {
        items->old[items->old_count++] = item;
        if (items->old_count == ITEMS_MAX) {
            *end = lesser(*end, item.start_block);
            return 0;
        }
        result = next(references, &cursor, &item);
    }
    return result == -ENOENT ? 0 : result;
}

// The same from the end: `*block` is brought up.
static int read_backwards(struct reference_counts *references, uint64_t *block, uint64_t end,
                          struct items *items)
{
    struct reference item, found[ITEMS_MAX];
    unsigned count = 0;
    TREE_CURSOR(cursor, &references->tree);
    int result = tree_cursor_seek(&cursor, key_of(end), TREE_FLOOR);
    while (result == 0) {
        result = decode(references, &cursor, &item);
        if (result != 0 || end_of(&item) < *block)
            break;
        found[count++] = item;
        if (count == ITEMS_MAX) {
            *block = greater(*block, end_of(&item));
            break;
        }
        result = tree_cursor_previous(&cursor);
    }
    while (count > 0)
        items->old[items->old_count++] = found[--count];
    return result == -ENOENT ? 0 : result;
}

// --- working out the new ones -------------------------------------------------------------------

// [start, end) has `count` owners.
static void make(struct items *items, uint64_t start, uint64_t end, uint64_t count)
{
    struct reference *last = items->made_count > 0 ? &items->made[items->made_count - 1] : NULL;
    if (start >= end || count < 2)
        return;
    if (last != NULL && end_of(last) == start && last->count == count) {
        last->block_count += end - start;
        return;
    }
    CHECK(items->made_count < sizeof(items->made) / sizeof(items->made[0]));
    items->made[items->made_count++] = (struct reference){start, end - start, count};
}

static uint64_t plus(uint64_t count, int change)
{
    return change < 0 && count < (uint64_t)-change ? 0 : count + (uint64_t)change;
}

// What the items become when each block of [from, to) has `change` owners more.
static void change_counts(struct items *items, uint64_t from, uint64_t to, int change)
{
    uint64_t at = from; // up to here all is done
    for (unsigned i = 0; i < items->old_count; i++) {
        const struct reference *item = &items->old[i];
        make(items, item->start_block, lesser(end_of(item), from), item->count);
        uint64_t gap_end = lesser(greater(item->start_block, at), to);
        make(items, at, gap_end, plus(1, change));
        uint64_t end = greater(lesser(end_of(item), to), gap_end);
        if (end_of(item) > from)
            make(items, greater(item->start_block, from), end, plus(item->count, change));
        at = greater(at, end);
        make(items, greater(item->start_block, to), end_of(item), item->count);
    }
    make(items, at, to, plus(1, change));
}

// --- writing them --------------------------------------------------------------------------------

static int put(struct reference_counts *references, struct journal_handle *handle,
               const struct reference *item, bool is_there)
{
    struct reference_disk disk = {le64_make(item->block_count), le64_make(item->count)};
    struct tree_key key = key_of(item->start_block);
    return is_there ? tree_replace(&references->tree, handle, key, &disk, sizeof(disk))
                    : tree_insert(&references->tree, handle, key, &disk, sizeof(disk));
}

static bool is_same(const struct reference *a, const struct reference *b)
{
    return a->block_count == b->block_count && a->count == b->count;
}

static int write_items(struct reference_counts *references, struct journal_handle *handle,
                       const struct items *items)
{
    int result = 0;
    for (unsigned i = 0, k = 0; result == 0 && (i < items->old_count || k < items->made_count);) {
        const struct reference *old = i < items->old_count ? &items->old[i] : NULL;
        const struct reference *made = k < items->made_count ? &items->made[k] : NULL;
        bool is_there = old != NULL && made != NULL && old->start_block == made->start_block;
        if (is_there && is_same(old, made))
            i++, k++;
        else if (is_there)
            result = put(references, handle, made, true), i++, k++;
        else if (made == NULL || (old != NULL && old->start_block < made->start_block))
            result = tree_delete(&references->tree, handle, key_of(old->start_block)), i++;
        else
            result = put(references, handle, made, false), k++;
    }
    return result;
}

// --- one owner more, one less --------------------------------------------------------------------

int reference_counts_raise(struct reference_counts *references, struct journal_handle *handle,
                           uint64_t block, uint64_t count, uint64_t *done)
{
    struct items items = {.old_count = 0};
    uint64_t end = block + count;
    int result = read_forwards(references, block, &end, &items);
    if (result != 0)
        return result;
    *done = end - block;
    change_counts(&items, block, end, 1);
    return write_items(references, handle, &items);
}

// Blocks of [block, end) that no item covers have lost their last owner. From the end on, as many
// runs as fit; returns where the last of them begins, or `block`.
static uint64_t find_freed(const struct items *items, uint64_t block, uint64_t end,
                           struct reference_loss *loss)
{
    for (unsigned i = items->old_count + 1; i > 0; i--) {
        uint64_t gap_start = i > 1 ? end_of(&items->old[i - 2]) : block;
        uint64_t gap_end = i <= items->old_count ? items->old[i - 1].start_block : end;
        gap_start = greater(gap_start, block);
        gap_end = lesser(gap_end, end);
        if (gap_start >= gap_end)
            continue;
        if (loss->freed_count == REFERENCE_FREED_MAX)
            return gap_end;
        loss->freed[loss->freed_count].start_block = gap_start;
        loss->freed[loss->freed_count++].block_count = gap_end - gap_start;
    }
    return block;
}

int reference_counts_lower(struct reference_counts *references, struct journal_handle *handle,
                           uint64_t block, uint64_t count, struct reference_loss *loss)
{
    struct items items = {.old_count = 0};
    uint64_t end = block + count;
    *loss = (struct reference_loss){.freed_count = 0};
    int result = read_backwards(references, &block, end, &items);
    if (result != 0)
        return result;
    block = find_freed(&items, block, end, loss);
    loss->block_count = end - block;
    if (SABOTAGE(reference_free_early) && loss->freed_count == 0) {
        loss->freed[0].start_block = block;
        loss->freed[loss->freed_count++].block_count = loss->block_count;
    }
    change_counts(&items, block, end, SABOTAGE(reference_lower_twice) ? -2 : -1);
    return write_items(references, handle, &items);
}

uint32_t reference_counts_credits(const struct reference_counts *references)
{
    enum { CHANGES_MAX = 2 * ITEMS_MAX + 3 };
    size_t bytes = CHANGES_MAX * sizeof(struct reference_disk);
    return tree_run_cost(&references->tree, CHANGES_MAX, bytes).credits;
}
