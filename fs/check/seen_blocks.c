// SPDX-License-Identifier: Apache-2.0
#include "fs/check/seen_blocks.h"

#include <stdlib.h>

#include "base/memory.h"

void seen_blocks_deinit(struct seen_blocks *seen)
{
    free(seen->blocks);
}

void seen_blocks_add(struct seen_blocks *seen, uint64_t owner, uint64_t block)
{
    if (seen->count == seen->capacity) {
        seen->capacity = seen->capacity == 0 ? 1024 : seen->capacity * 2;
        seen->blocks = memory_resize(seen->blocks, seen->capacity, sizeof(*seen->blocks));
    }
    seen->blocks[seen->count++] = (struct seen_block){owner, block};
}

static int compare_blocks(const void *a, const void *b)
{
    const struct seen_block *x = a, *y = b;
    if (x->owner != y->owner)
        return x->owner < y->owner ? -1 : 1;
    return x->block < y->block ? -1 : x->block > y->block;
}

void seen_blocks_sort(struct seen_blocks *seen)
{
    size_t count = 0;
    if (seen->count > 1)
        qsort(seen->blocks, seen->count, sizeof(*seen->blocks), compare_blocks);
    for (size_t i = 0; i < seen->count; i++) {
        if (count == 0 || compare_blocks(&seen->blocks[i], &seen->blocks[count - 1]) != 0)
            seen->blocks[count++] = seen->blocks[i];
    }
    seen->count = count;
}
