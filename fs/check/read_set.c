// SPDX-License-Identifier: Apache-2.0
#include "fs/check/read_set.h"

#include <stdlib.h>

#include "base/memory.h"

void read_set_deinit(struct read_set *set)
{
    free(set->entries);
    *set = (struct read_set){.count = 0};
}

void read_set_add(struct read_set *set, struct read_set_entry entry)
{
    if (set->count == set->capacity) {
        set->capacity = set->capacity == 0 ? 64 : set->capacity * 2;
        set->entries = memory_resize(set->entries, set->capacity, sizeof(*set->entries));
    }
    set->entries[set->count++] = entry;
}

size_t read_set_object_end(const struct read_set *set, size_t first)
{
    struct scrub_object object = set->entries[first].object;
    size_t end = first + 1;
    while (end < set->count && set->entries[end].object.kind == object.kind &&
           set->entries[end].object.id == object.id)
        end++;
    return end;
}
