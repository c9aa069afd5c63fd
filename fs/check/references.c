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

static bool is_counted(const struct space_run *run)
{
    enum space_use use = space_run_use(run);
    return use == SPACE_SHARED || use == SPACE_SHARED_TREE || use == SPACE_DEBT;
}

static bool is_debt(const struct space_run *run)
{
    return space_run_use(run) == SPACE_DEBT;
}

// The ends of all counted runs, ascending, each doubled and plus 1 for a debt; how many there are.
static uint32_t list_ends(const struct space_group *group, uint64_t **ends)
{
    uint32_t count = 0;
    *ends = memory_new(((size_t)group->run_count + 1) * sizeof(**ends));
    for (uint32_t i = 0; i < group->run_count; i++) {
        const struct space_run *run = &group->runs[i];
        if (is_counted(run))
            (*ends)[count++] = ((uint64_t)run->start + run->count) * 2 + is_debt(run);
    }
    qsort(*ends, count, sizeof(**ends), compare_ends);
    return count;
}

// Runs begin and end one after the other; between two such events the number of owners is the same.
void reference_runs_of_files(const struct space_group *group, struct reference_runs *runs)
{
    uint64_t *ends, at = 0, open[2] = {0, 0}; // owners, debts
    uint32_t end_count = list_ends(group, &ends), end = 0;
    *runs = (struct reference_runs){.count = 0};
    for (uint32_t i = 0; end < end_count;) {
        while (i < group->run_count && !is_counted(&group->runs[i]))
            i++;
        bool begins = i < group->run_count && group->runs[i].start < ends[end] / 2;
        uint64_t next = begins ? group->runs[i].start : ends[end] / 2;
        uint64_t owners = open[0] > open[1] ? open[0] - open[1] : 0;
        if (next > at && (owners > 1 || (owners == 0 && open[1] > 0)))
            reference_runs_add(runs, at, next - at, owners);
        at = next;
        if (begins)
            open[is_debt(&group->runs[i++])]++;
        else
            open[ends[end++] % 2]--;
    }
    free(ends);
}

// --- comparing -----------------------------------------------------------------------------------

// The owners at a place, and where that changes.
static uint64_t owners_at(const struct reference_runs *runs, uint64_t place, uint64_t *until)
{
    uint32_t next = 0; // the first run that ends behind the place
    for (uint32_t high = runs->count; next < high;) {
        uint32_t middle = next + (high - next) / 2;
        if ((uint64_t)runs->runs[middle].start + runs->runs[middle].count <= place)
            next = middle + 1;
        else
            high = middle;
    }
    if (next == runs->count) {
        *until = UINT64_MAX;
        return 1;
    }
    const struct reference_run *run = &runs->runs[next];
    bool is_inside = run->start <= place;
    *until = is_inside ? (uint64_t)run->start + run->count : run->start;
    return is_inside ? run->owners : 1;
}

bool reference_runs_have_ownerless(const struct reference_runs *runs, uint64_t start, uint64_t end)
{
    while (start < end) {
        if (owners_at(runs, start, &start) == 0)
            return true;
    }
    return false;
}

bool reference_runs_differ(const struct reference_runs *a, const struct reference_runs *b,
                           uint64_t from, struct reference_difference *difference)
{
    while (from != UINT64_MAX) {
        uint64_t until[2];
        uint64_t owners[2] = {owners_at(a, from, &until[0]), owners_at(b, from, &until[1])};
        uint64_t end = until[0] < until[1] ? until[0] : until[1];
        if (owners[0] != owners[1]) {
            *difference = (struct reference_difference){from, end, {owners[0], owners[1]}};
            return true;
        }
        from = end;
    }
    return false;
}
