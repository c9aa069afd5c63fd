// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/common_extents.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"

// A written extent of a leaf that the lost node may have had.
struct offer {
    uint64_t first, end; // file blocks
    uint64_t shift;      // from a file block to its place, modulo 2^64
    size_t leaf;
};

struct sweep {
    const struct parentage *parentage;
    struct offer *open; // those that have the present file block
    size_t open_count;
    size_t *leaves, *last_leaves; // that agree on this piece, and on the last one that was kept
    size_t last_count;            // 0 after a piece that was not kept
    struct common_extents found;
    size_t capacity;
};

static int compare_offers(const void *a, const void *b)
{
    const struct offer *x = a, *y = b;
    return x->first < y->first ? -1 : x->first > y->first;
}

static int compare_leaves(const void *a, const void *b)
{
    const size_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

static size_t list_offers(const struct parentage *parentage, const struct lost_parent *parent,
                          const struct loose_nodes *nodes, struct offer **offers)
{
    size_t count = 0;
    for (size_t i = 0; i < nodes->count; i++)
        count += parentage_is_in_doubt(parentage, parent, i) ? nodes->all[i].extent_count : 0;
    *offers = memory_new((count + 1) * sizeof(**offers));
    count = 0;
    for (size_t i = 0; i < nodes->count; i++) {
        const struct loose_node *leaf = &nodes->all[i];
        if (!parentage_is_in_doubt(parentage, parent, i))
            continue;
        for (unsigned k = 0; k < leaf->extent_count; k++) {
            const struct format_extent *extent = &nodes->extents[leaf->first_extent + k];
            if ((extent->flags & EXTENT_UNWRITTEN) == 0)
                (*offers)[count++] =
                    (struct offer){extent->file_block, extent->file_block + extent->block_count,
                                   extent->start_block - extent->file_block, i};
        }
    }
    qsort(*offers, count, sizeof(**offers), compare_offers);
    return count;
}

// If the same leaves agree on two pieces, the file had one of them, and nothing else in between.
static void keep(struct sweep *sweep, uint64_t first, uint64_t end, uint64_t shift, size_t count)
{
    struct common_extents *found = &sweep->found;
    qsort(sweep->leaves, count, sizeof(*sweep->leaves), compare_leaves);
    bool follows_gap = count != sweep->last_count ||
                       memcmp(sweep->leaves, sweep->last_leaves, count * sizeof(size_t)) != 0;
    memcpy(sweep->last_leaves, sweep->leaves, count * sizeof(size_t));
    sweep->last_count = count;
    if (found->count == sweep->capacity) {
        sweep->capacity = sweep->capacity * 2 + 64;
        found->all = memory_resize(found->all, sweep->capacity, sizeof(*found->all));
    }
    found->all[found->count++] = (struct common_extent){
        {first, first + shift, (uint32_t)(end - first), EXTENT_SHARED}, follows_gap};
}

static void take_piece(struct sweep *sweep, uint64_t first, uint64_t end)
{
    for (size_t i = 0; i < sweep->open_count; i++) {
        size_t count = 0;
        for (size_t k = 0; k < sweep->open_count; k++) {
            if (sweep->open[k].shift == sweep->open[i].shift)
                sweep->leaves[count++] = sweep->open[k].leaf;
        }
        if (count > 1 && parentage_all_have_one(sweep->parentage, sweep->leaves, count)) {
            keep(sweep, first, end, sweep->open[i].shift, count);
            return;
        }
    }
    sweep->last_count = 0;
}

static void close_offers(struct sweep *sweep, uint64_t at)
{
    size_t kept = 0;
    for (size_t i = 0; i < sweep->open_count; i++) {
        if (sweep->open[i].end > at)
            sweep->open[kept++] = sweep->open[i];
    }
    sweep->open_count = kept;
}

struct common_extents common_extents_find(const struct parentage *parentage,
                                          const struct lost_parent *parent,
                                          const struct loose_nodes *nodes)
{
    CLEANUP_FREE struct offer *offers = NULL;
    size_t count = list_offers(parentage, parent, nodes, &offers), next = 0;
    CLEANUP_FREE struct offer *open = memory_new((count + 1) * sizeof(*open));
    CLEANUP_FREE size_t *leaves = memory_new(2 * (count + 1) * sizeof(*leaves));
    struct sweep sweep = {parentage, open, .leaves = leaves, .last_leaves = leaves + count};
    for (uint64_t at = 0; next < count || sweep.open_count > 0;) {
        at = sweep.open_count > 0 ? at : offers[next].first;
        while (next < count && offers[next].first == at)
            open[sweep.open_count++] = offers[next++];
        uint64_t end = next < count ? offers[next].first : UINT64_MAX;
        for (size_t i = 0; i < sweep.open_count; i++)
            end = MIN(end, open[i].end);
        take_piece(&sweep, at, end);
        at = end;
        close_offers(&sweep, at);
    }
    return sweep.found;
}
