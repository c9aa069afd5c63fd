// SPDX-License-Identifier: Apache-2.0
#include "base/sort.h"

#include <stdlib.h>
#include <string.h>

#include "base/memory.h"

void sort_appended(void *items, size_t sorted_count, size_t count, size_t item_bytes,
                   int (*compare)(const void *a, const void *b))
{
    char *all = items;
    size_t left = count - sorted_count;
    if (left == 0)
        return;
    char *added = memory_resize(NULL, left, item_bytes);
    memcpy(added, all + sorted_count * item_bytes, left * item_bytes);
    qsort(added, left, item_bytes, compare);
    for (; left > 0; left--) {
        const char *last = added + (left - 1) * item_bytes;
        size_t place = 0;
        for (size_t end = sorted_count; place < end;) {
            size_t middle = place + (end - place) / 2;
            if (compare(all + middle * item_bytes, last) <= 0)
                place = middle + 1;
            else
                end = middle;
        }
        memmove(all + (place + left) * item_bytes, all + place * item_bytes,
                (sorted_count - place) * item_bytes);
        memcpy(all + (place + left - 1) * item_bytes, last, item_bytes);
        sorted_count = place;
    }
    free(added);
}
