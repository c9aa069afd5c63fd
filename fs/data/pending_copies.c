// SPDX-License-Identifier: Apache-2.0
#include "fs/data/pending_copies.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"

static uint64_t end_of(const struct pending_copy *copy)
{
    return copy->file_block + copy->spare.block_count;
}

// The index of the first copy that ends after `block`.
static size_t find(const struct pending_copies *copies, uint64_t block)
{
    size_t low = 0, high = copies->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (end_of(&copies->all[middle]) <= block)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void pending_copies_clear(struct pending_copies *copies)
{
    free(copies->all);
    *copies = (struct pending_copies){0};
}

void pending_copies_reserve(struct pending_copies *copies, const struct extent *spare)
{
    uint64_t end = spare->file_block + spare->block_count;
    if (end > copies->reserved_end)
        copies->reserved_end = end;
}

const struct pending_copy *pending_copies_at(const struct pending_copies *copies,
                                             uint64_t file_block)
{
    size_t at = find(copies, file_block);
    return at < copies->count && copies->all[at].file_block == file_block ? &copies->all[at] : NULL;
}

void pending_copies_add(struct pending_copies *copies, const struct pending_copy *copy)
{
    size_t at = find(copies, copy->file_block);
    if (at < copies->count && copies->all[at].file_block == copy->file_block) {
        CHECK(end_of(&copies->all[at]) == end_of(copy));
        copies->all[at].spare = copy->spare;
        copies->all[at].is_second = copies->has_replaced = true;
        return;
    }
    CHECK(at == copies->count || end_of(copy) <= copies->all[at].file_block);
    if (copies->count == copies->capacity) {
        copies->capacity = copies->capacity == 0 ? 16 : 2 * copies->capacity;
        copies->all = memory_resize(copies->all, copies->capacity, sizeof(*copy));
    }
    memmove(copies->all + at + 1, copies->all + at, (copies->count - at) * sizeof(*copy));
    copies->all[at] = *copy;
    copies->count++;
}

void pending_copies_overlay(const struct pending_copies *copies, struct extent *run)
{
    size_t at = run->is_shared ? find(copies, run->file_block) : copies->count;
    if (at == copies->count)
        return;
    const struct pending_copy *copy = &copies->all[at];
    uint64_t end = copy->file_block;
    if (copy->file_block <= run->file_block) {
        run->volume_block = copy->spare.volume_block + (run->file_block - copy->file_block);
        run->is_shared = false;
        end = end_of(copy);
    }
    if (run->block_count > end - run->file_block)
        run->block_count = end - run->file_block;
}
