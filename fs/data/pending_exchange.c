// SPDX-License-Identifier: Apache-2.0
#include "fs/data/pending_exchange.h"

#include <errno.h>
#include <sys/param.h>

#include "base/error.h"
#include "base/runtime/coroutine.h"
#include "fs/data/block_exchange.h"
#include "fs/volume/volume.h"

// In one transaction, if the journal and the volume have room for that.
enum { COPIES_AT_ONCE = 8, PARTS_AT_ONCE = 16 };

// What the run that has `block` holds of [block, end).
static int find_part(struct inode *inode, uint64_t block, uint64_t end, struct extent *part)
{
    int result = extent_map_lookup(inode, block, part);
    if (result != 0)
        return result;
    part->block_count = MIN(extent_end(part), end) - block;
    part->volume_block += block - part->file_block;
    part->file_block = block;
    return 0;
}

// The shared extents that follow each other from `block` on, up to `end`. `*count` 0: `parts[0]` is
// not shared.
static int find_shared(struct inode *inode, uint64_t block, uint64_t end,
                       struct extent parts[PARTS_AT_ONCE], unsigned *count)
{
    for (*count = 0; *count < PARTS_AT_ONCE && block < end; ++*count) {
        struct extent *part = &parts[*count];
        int result = find_part(inode, block, end, part);
        if (result != 0)
            return result;
        if (!part->is_shared)
            break;
        block = extent_end(part);
    }
    return 0;
}

// Parts that are no longer shared were exchanged by a flush that failed later.
static int map_pending(struct inode *inode, const struct pending_copy *copy)
{
    struct extent old[PARTS_AT_ONCE];
    uint64_t block = copy->file_block, end = block + copy->spare.block_count;
    while (block < end) {
        struct block_exchange exchange = {inode, old, 0, copy->spare, .is_owed = true};
        exchange.spare.file_block += block - copy->file_block;
        exchange.spare.volume_block += block - copy->file_block;
        int result = find_shared(inode, block, end, old, &exchange.count);
        while (result == 0 && exchange.count > 0) {
            result = block_exchange_run(&exchange);
            if (exchange.count == 1 || (result != -ERROR_JOURNAL_FULL && result != -ENOSPC))
                break;
            exchange.count /= 2;
            result = 0;
        }
        if (result != 0)
            return result;
        block = extent_end(&old[MAX(exchange.count, 1) - 1]);
    }
    return 0;
}

// Those of the first `*count` copies that each replace a part of one extent, as most do, up to the
// first that does not.
static int map_simple(struct inode *inode, const struct pending_copy *copies, unsigned *count)
{
    struct block_exchange exchanges[COPIES_AT_ONCE];
    struct extent old[COPIES_AT_ONCE];
    unsigned count_max = *count;
    for (*count = 0; *count < count_max; ++*count) {
        const struct pending_copy *copy = &copies[*count];
        int result = find_part(inode, copy->file_block, copy->file_block + copy->spare.block_count,
                               &old[*count]);
        if (result != 0)
            return result;
        if (!old[*count].is_shared || old[*count].block_count < copy->spare.block_count)
            break;
        exchanges[*count] =
            (struct block_exchange){inode, &old[*count], 1, copy->spare, .is_owed = true};
    }
    return *count > 0 ? block_exchange_run_all(exchanges, *count) : 0;
}

int pending_exchange_run(struct inode *inode, const struct pending_copies *copies)
{
    unsigned count_max = COPIES_AT_ONCE;
    for (size_t i = 0; i < copies->count;) {
        unsigned count = (unsigned)MIN(copies->count - i, count_max);
        int result = map_simple(inode, &copies->all[i], &count);
        if (result == -ERROR_JOURNAL_FULL || result == -ENOSPC) {
            count_max /= 2;
            count = 0;
        } else if (result != 0) {
            return result;
        }
        if (count == 0 && (result = map_pending(inode, &copies->all[i])) != 0)
            return result;
        i += MAX(count, 1);
        coroutine_pause(inode->volume->scheduler);
    }
    return 0;
}
