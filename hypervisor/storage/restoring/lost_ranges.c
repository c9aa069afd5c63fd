// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restoring/lost_ranges.h"

#include <sys/param.h>

#include "base/memory.h"

static size_t find_first_touching(const struct lost_ranges *ranges, uint64_t offset)
{
    size_t low = 0, high = ranges->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (ranges->each[middle].end < offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void lost_ranges_set(struct lost_ranges *ranges, struct lost_range range, bool is_lost)
{
    struct lost_range all = range, parts[2];
    size_t first = find_first_touching(ranges, range.offset), end = first, count = 0;
    for (; end < ranges->count && ranges->each[end].offset <= range.end; end++) {
        all.offset = MIN(all.offset, ranges->each[end].offset);
        all.end = MAX(all.end, ranges->each[end].end);
    }
    if (range.end <= range.offset || (!is_lost && end == first))
        return;
    if (is_lost)
        parts[count++] = all;
    if (!is_lost && all.offset < range.offset)
        parts[count++] = (struct lost_range){all.offset, range.offset};
    if (!is_lost && range.end < all.end)
        parts[count++] = (struct lost_range){range.end, all.end};
    ranges->each = memory_resize(ranges->each, ranges->count + 1, sizeof(all));
    memmove(ranges->each + first + count, ranges->each + end, (ranges->count - end) * sizeof(all));
    memcpy(ranges->each + first, parts, count * sizeof(all));
    ranges->count = ranges->count - (end - first) + count;
}
