// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/owner_balance.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/memory.h"
#include "fs/check/check.h"

void owner_claims_add(struct owner_claims *claims, uint64_t block, uint64_t count)
{
    if (claims->count == claims->capacity) {
        claims->capacity = claims->capacity * 2 + 64;
        claims->all = memory_resize(claims->all, claims->capacity, sizeof(*claims->all));
    }
    claims->all[claims->count++] = (struct owner_claim){block, count};
}

// --- the edges of all ranges ---------------------------------------------------------------------

enum counter { RECORDED, TAKEN, SHARED, NODE, CLAIMED, UNCOUNTED, COUNTERS };

struct edge {
    uint64_t block;
    int32_t change;
    enum counter counter;
};

struct edges {
    struct edge *all;
    size_t count, capacity;
};

static void add_range(struct edges *edges, enum counter counter, uint64_t block, uint64_t count,
                      int32_t change)
{
    if (edges->count + 2 > edges->capacity) {
        edges->capacity = edges->capacity * 2 + 64;
        edges->all = memory_resize(edges->all, edges->capacity, sizeof(*edges->all));
    }
    edges->all[edges->count++] = (struct edge){block, change, counter};
    edges->all[edges->count++] = (struct edge){block + count, -change, counter};
}

// A debt stands for an owner that was found and is not recorded yet.
static void add_run(struct edges *edges, uint64_t first, const struct space_run *run)
{
    enum space_use use = space_run_use(run);
    enum counter counter = use == SPACE_SHARED        ? SHARED
                           : use == SPACE_SHARED_TREE ? NODE
                           : use == SPACE_DEBT        ? RECORDED
                                                      : TAKEN;
    add_range(edges, counter, first + run->start, run->count, 1);
}

static void add_group(struct edges *edges, const struct check *check, uint32_t ag)
{
    const struct space_group *group = &check->space.groups[ag];
    uint64_t first = geometry_ag_first_block(&check->geometry, ag);
    uint64_t count = geometry_ag_block_count(&check->geometry, ag);
    if (group->is_tallied)
        return;
    add_range(edges, group->is_initialised ? RECORDED : TAKEN, first, count, 1);
    if (group->has_lost_references)
        add_range(edges, UNCOUNTED, first, count, 1);
    for (uint32_t i = 0; i < group->run_count; i++)
        add_run(edges, first, &group->runs[i]);
    for (uint32_t i = 0; i < group->references.count; i++) {
        const struct reference_run *run = &group->references.runs[i];
        add_range(edges, RECORDED, first + run->start, run->count,
                  (int32_t)MIN(run->owners, INT32_MAX) - 1);
    }
}

static int compare_edges(const void *a, const void *b)
{
    const struct edge *x = a, *y = b;
    return x->block < y->block ? -1 : x->block > y->block;
}

// --- the balance ---------------------------------------------------------------------------------

static struct owner_step make_step(uint64_t block, const int64_t *open)
{
    int64_t found = open[SHARED] + open[NODE] + open[CLAIMED];
    return (struct owner_step){
        .block = block,
        .missing = (open[TAKEN] > 0 ? 0 : open[RECORDED]) - found,
        .is_taken = open[TAKEN] > 0,
        .is_reached = open[TAKEN] + open[SHARED] + open[NODE] > 0,
        .is_shared_node = open[NODE] > 0,
        .is_uncounted = open[UNCOUNTED] > 0,
    };
}

void owner_balance_init(struct owner_balance *balance, const struct check *check,
                        const struct owner_claims *claims)
{
    struct edges edges = {};
    int64_t open[COUNTERS] = {};
    add_range(&edges, TAKEN, 0, 1, 1);
    for (uint32_t ag = 0; ag < check->geometry.ag_count; ag++)
        add_group(&edges, check, ag);
    for (size_t i = 0; i < claims->count; i++)
        add_range(&edges, CLAIMED, claims->all[i].block, claims->all[i].count, 1);
    qsort(edges.all, edges.count, sizeof(*edges.all), compare_edges);
    *balance = (struct owner_balance){.steps = memory_new(edges.count * sizeof(*balance->steps))};
    for (size_t i = 0; i < edges.count; i++) {
        const struct edge *edge = &edges.all[i];
        open[edge->counter] += edge->change;
        if (i + 1 == edges.count || edge[1].block != edge->block)
            balance->steps[balance->count++] = make_step(edge->block, open);
    }
    free(edges.all);
}

void owner_balance_deinit(struct owner_balance *balance)
{
    free(balance->steps);
    *balance = (struct owner_balance){};
}

struct owner_view owner_balance_view(const struct owner_balance *balance, uint64_t block,
                                     uint64_t count)
{
    struct owner_view view = {.missing_min = INT64_MAX, .missing_max = INT64_MIN};
    size_t first = 0;
    for (size_t end = balance->count; first + 1 < end;) {
        size_t middle = first + (end - first) / 2;
        *(balance->steps[middle].block <= block ? &first : &end) = middle;
    }
    for (size_t i = first;
         i < balance->count && (i == first || balance->steps[i].block - block < count); i++) {
        const struct owner_step *step = &balance->steps[i];
        view.missing_min = MIN(view.missing_min, step->missing);
        view.missing_max = MAX(view.missing_max, step->missing);
        view.is_taken |= step->is_taken;
        view.is_reached |= step->is_reached;
        view.is_uncounted |= step->is_uncounted;
    }
    return view;
}

uint64_t owner_balance_unexplained(const struct owner_balance *balance)
{
    uint64_t sum = 0;
    for (size_t i = 0; i + 1 < balance->count; i++) {
        const struct owner_step *step = &balance->steps[i];
        if (step->is_uncounted)
            return UINT64_MAX;
        if (step->missing > 0)
            sum += (uint64_t)step->missing * (step[1].block - step->block);
    }
    return sum;
}
