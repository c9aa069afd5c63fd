// SPDX-License-Identifier: Apache-2.0
#include "fs/check/compact/space_tally.h"

#include "base/siphash.h"

static uint64_t hash_of(const struct space_tally *tally, uint32_t start, uint32_t count)
{
    uint32_t end = start + count;
    return siphash24(tally->key, &end, sizeof(end)) - siphash24(tally->key, &start, sizeof(start));
}

void space_tally_deinit(struct space_tally *tally)
{
    range_list_deinit(&tally->referenced);
}

void space_tally_add_reference(struct space_tally *tally, uint32_t start, uint32_t count,
                               uint64_t owners)
{
    tally->is_wrong |= owners > UINT32_MAX; // an error in a high bit could vanish in the product
    tally->sum -= (owners - 1) * hash_of(tally, start, count);
    range_list_add(&tally->referenced, start, start + count);
}

void space_tally_add_exclusive(struct space_tally *tally, uint32_t start, uint32_t count)
{
    tally->is_wrong |= range_list_overlaps(&tally->referenced, start, start + count);
    tally->sum += hash_of(tally, start, count);
}

void space_tally_add_shared(struct space_tally *tally, uint32_t start, uint32_t count, int owners)
{
    tally->sum += (uint64_t)owners * hash_of(tally, start, count);
}

bool space_tally_adds_up(const struct space_tally *tally, uint32_t group_blocks)
{
    return !tally->is_wrong && tally->sum == hash_of(tally, 0, group_blocks);
}
