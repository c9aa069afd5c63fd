// SPDX-License-Identifier: Apache-2.0
#include "fs/check/references.h"

#include <stdlib.h>

#include "base/memory.h"
#include "fs/check/space.h"

void reference_runs_deinit(struct reference_runs *runs)
{
    free(runs->runs);
    *runs = (struct reference_runs){.count = 0};
}

void reference_runs_add(struct reference_runs *runs, uint64_t start, uint64_t count,
                        uint64_t owners)
{
    struct reference_run *last = runs->count > 0 ? &runs->runs[runs->count - 1] : NULL;
    if (last != NULL && (uint64_t)last->start + last->count == start && last->owners == owners) {
        last->count += (uint32_t)count;
        return;
    }
    if (runs->count == runs->capacity) {
        runs->capacity = runs->capacity == 0 ? 16 : runs->capacity * 2;
        runs->runs = memory_resize(runs->runs, runs->capacity, sizeof(*runs->runs));
    }
    runs->runs[runs->count++] = (struct reference_run){(uint32_t)start, (uint32_t)count, owners};
}

// --- what the files say -------------------------------------------------------------------------

static int compare_ends(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

// The ends of all shared runs, ascending; how many there are.
static uint32_t list_ends(const struct space_group *group, uint64_t **ends)
{
    uint32_t count = 0;
    *ends = memory_new(((size_t)group->run_count + 1) * sizeof(**ends));
    for (uint32_t i = 0; i < group->run_count; i++) {
        const struct space_run *run = &group->runs[i];
        if (space_run_use(run) == SPACE_SHARED)
            (*ends)[count++] = (uint64_t)run->start + run->count;
    }
    qsort(*ends, count, sizeof(**ends), compare_ends);
    return count;
}

// Runs begin and end one after the other; between two such events the number of owners is the same.
void reference_runs_of_files(const struct space_group *group, struct reference_runs *runs)
{
    uint64_t *ends, at = 0, owners = 0;
    uint32_t end_count = list_ends(group, &ends), end = 0;
    *runs = (struct reference_runs){.count = 0};
    for (uint32_t i = 0; end < end_count;) {
        while (i < group->run_count && space_run_use(&group->runs[i]) != SPACE_SHARED)
            i++;
        bool begins = i < group->run_count && group->runs[i].start < ends[end];
        uint64_t next = begins ? group->runs[i].start : ends[end];
        if (owners > 1 && next > at)
            reference_runs_add(runs, at, next - at, owners);
        at = next;
        if (begins)
            owners++, i++;
        else
            owners--, end++;
    }
    free(ends);
}

// --- comparing -----------------------------------------------------------------------------------

struct look {
    const struct reference_runs *runs;
    uint32_t next; // the first run that ends behind the place
};

// The owners at a place, and where that changes.
static uint64_t owners_at(struct look *look, uint64_t place, uint64_t *until)
{
    const struct reference_runs *runs = look->runs;
    while (look->next < runs->count &&
           (uint64_t)runs->runs[look->next].start + runs->runs[look->next].count <= place)
        look->next++;
    if (look->next == runs->count) {
        *until = UINT64_MAX;
        return 1;
    }
    const struct reference_run *run = &runs->runs[look->next];
    bool is_inside = run->start <= place;
    *until = is_inside ? (uint64_t)run->start + run->count : run->start;
    return is_inside ? run->owners : 1;
}

bool reference_runs_differ(const struct reference_runs *a, const struct reference_runs *b,
                           uint64_t from, struct reference_difference *difference)
{
    struct look looks[2] = {{a, 0}, {b, 0}};
    while (from != UINT64_MAX) {
        uint64_t until[2];
        uint64_t owners[2] = {owners_at(&looks[0], from, &until[0]),
                              owners_at(&looks[1], from, &until[1])};
        uint64_t end = until[0] < until[1] ? until[0] : until[1];
        if (owners[0] != owners[1]) {
            *difference = (struct reference_difference){from, end, {owners[0], owners[1]}};
            return true;
        }
        from = end;
    }
    return false;
}
