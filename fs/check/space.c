// SPDX-License-Identifier: Apache-2.0
#include "fs/check/space.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/format/spread_copies.h"

enum { RUNS_MAX = 1 << 22, GROUP_RUNS_MIN = 256 };

_Static_assert(sizeof(struct space_run) == 16, "memory goes with this");

const char *space_use_name(enum space_use use)
{
    static const char *const names[] = {
        [SPACE_FREE] = "free",
        [SPACE_HEADER] = "header of group",
        [SPACE_RESERVE] = "reserve of group",
        [SPACE_FREE_TREE] = "free space tree of group",
        [SPACE_INODE] = "inode",
        [SPACE_TREE] = "tree of inode",
        [SPACE_DATA] = "data of inode",
        [SPACE_ORPHAN_TREE] = "orphan list of slot",
        [SPACE_QUOTA_TREE] = "quota bucket of slot",
        [SPACE_SLOT] = "blocks of slot",
        [SPACE_SHARED] = "shared data of inode",
        [SPACE_ASIDE] = "space for the data of removed LUN",
        [SPACE_LENT] = "reference count tree of group",
        [SPACE_SHARED_TREE] = "shared extent map of inode",
        [SPACE_DEBT] = "pending reference of inode",
    };
    return names[use];
}

void space_init(struct space *space, const struct geometry *geometry)
{
    *space = (struct space){.geometry = geometry,
                            .group_runs_max = GROUP_RUNS_MIN + RUNS_MAX / geometry->ag_count};
    space->groups = calloc(geometry->ag_count, sizeof(*space->groups));
    CHECK(space->groups != NULL);
}

void space_grow(struct space *space, uint32_t ag_count_before)
{
    uint32_t count = space->geometry->ag_count;
    space->groups = memory_resize(space->groups, count, sizeof(*space->groups));
    memset(space->groups + ag_count_before, 0, (count - ag_count_before) * sizeof(*space->groups));
}

void space_deinit(struct space *space)
{
    if (space->groups == NULL)
        return;
    for (uint32_t ag = 0; ag < space->geometry->ag_count; ag++) {
        free(space->groups[ag].runs);
        reference_runs_deinit(&space->groups[ag].references);
        space_tally_deinit(&space->groups[ag].tally);
    }
    free(space->groups);
    space->groups = NULL;
}

static void make_room(struct space_group *group)
{
    if (group->run_count < group->capacity)
        return;
    CHECK(group->capacity < UINT32_MAX / 2);
    group->capacity = group->capacity == 0 ? 16 : group->capacity * 2;
    group->runs = memory_resize(group->runs, group->capacity, sizeof(*group->runs));
}

static void begin_tally_if_large(const struct space *space, struct space_group *group,
                                 uint32_t count)
{
    if (count <= space->group_runs_max || group->needs_details || group->is_tallied)
        return;
    group->is_tallied = true;
    group->tally.key = space->geometry->hash_key;
    for (uint32_t i = 0; i < group->references.count; i++) {
        const struct reference_run *run = &group->references.runs[i];
        space_tally_add_reference(&group->tally, run->start, run->count, run->owners);
    }
    reference_runs_deinit(&group->references);
}

static void move_to_tally(struct space_group *group, uint32_t run_count)
{
    for (; run_count > 0 && group->run_count > 0; run_count--) {
        const struct space_run *run = &group->runs[--group->run_count];
        enum space_use use = space_run_use(run);
        if (use == SPACE_SHARED || use == SPACE_SHARED_TREE || use == SPACE_DEBT)
            space_tally_add_shared(&group->tally, run->start, run->count,
                                   use == SPACE_DEBT ? -1 : 1);
        else
            space_tally_add_exclusive(&group->tally, run->start, run->count);
    }
    if (group->run_count == 0 && group->capacity > GROUP_RUNS_MIN) {
        free(group->runs);
        group->runs = NULL;
        group->capacity = 0;
    }
}

void space_add_reference(struct space *space, uint32_t ag, uint64_t block, uint64_t count,
                         uint64_t owners)
{
    struct space_group *group = &space->groups[ag];
    uint64_t start = block - geometry_ag_first_block(space->geometry, ag);
    if (space->is_off)
        return;
    if (group->is_tallied)
        space_tally_add_reference(&group->tally, (uint32_t)start, (uint32_t)count, owners);
    else
        reference_runs_add(&group->references, start, count, owners);
    begin_tally_if_large(space, group, group->references.count);
}

bool space_group_adds_up(struct space *space, uint32_t ag)
{
    struct space_group *group = &space->groups[ag];
    move_to_tally(group, group->run_count);
    return space_tally_adds_up(&group->tally,
                               (uint32_t)geometry_ag_block_count(space->geometry, ag));
}

void space_add(struct space *space, uint64_t block, uint64_t count, enum space_use use,
               uint64_t owner)
{
    uint32_t ag;
    if (space->is_off)
        return;
    CHECK(count > 0 && geometry_ag_of_block(space->geometry, block, &ag));
    uint64_t start = block - geometry_ag_first_block(space->geometry, ag);
    CHECK(count <= geometry_ag_block_count(space->geometry, ag) - start);
    struct space_group *group = &space->groups[ag];
    uint64_t owner_and_use = owner << 8 | use;
    group->has_shared_data |= use == SPACE_SHARED;
    group->has_shared_nodes |= use == SPACE_SHARED_TREE;
    if (use != SPACE_FREE && use != SPACE_DEBT)
        space->used_block_count += count;
    struct space_run *last = group->run_count > 0 ? &group->runs[group->run_count - 1] : NULL;
    if (last != NULL && last->owner_and_use == owner_and_use &&
        last->start + last->count == start) {
        last->count += (uint32_t)count;
        return;
    }
    make_room(group);
    group->runs[group->run_count++] = (struct space_run){
        .start = (uint32_t)start, .count = (uint32_t)count, .owner_and_use = owner_and_use};
    if (!group->has_all_references)
        return;
    begin_tally_if_large(space, group, group->run_count);
    if (group->is_tallied) // a few at a time: a scrub must not stop the daemon
        move_to_tally(group, 16);
}

static int compare_runs(const void *a, const void *b)
{
    const struct space_run *x = a, *y = b;
    if (x->start != y->start)
        return x->start < y->start ? -1 : 1;
    return x->owner_and_use < y->owner_and_use ? -1 : x->owner_and_use > y->owner_and_use;
}

void space_group_sort(struct space_group *group)
{
    if (group->run_count > 1)
        qsort(group->runs, group->run_count, sizeof(*group->runs), compare_runs);
}

// --- for the repair --------------------------------------------------------------------------

bool space_is_unclaimed(const struct space *space, uint64_t block)
{
    uint32_t ag;
    if (!geometry_is_data_range(space->geometry, block, 1) ||
        !geometry_ag_of_block(space->geometry, block, &ag))
        return false;
    const struct space_group *group = &space->groups[ag];
    uint64_t place = block - geometry_ag_first_block(space->geometry, ag);
    for (uint32_t i = 0; i < group->run_count; i++) {
        const struct space_run *run = &group->runs[i];
        if (place >= run->start && place - run->start < run->count &&
            space_run_use(run) != SPACE_DEBT)
            return false;
    }
    return group->is_initialised && !group->is_tallied;
}

bool space_run_is_referenced(const struct space_run *run)
{
    enum space_use use = space_run_use(run);
    return use != SPACE_FREE && use != SPACE_RESERVE;
}

bool space_run_stays(const struct space_run *run)
{
    enum space_use use = space_run_use(run);
    return use != SPACE_FREE && use != SPACE_RESERVE && use != SPACE_FREE_TREE;
}

static void add_gap(struct space_gaps *gaps, uint64_t start, uint64_t end)
{
    if (start < end)
        gaps->gaps[gaps->count++] =
            (struct space_run){.start = (uint32_t)start, .count = (uint32_t)(end - start)};
}

void space_gaps_find(const struct space *space, uint32_t ag,
                     bool (*keeps)(const struct space_run *run), struct space_gaps *gaps)
{
    const struct space_group *group = &space->groups[ag];
    uint64_t covered = 1; // the header, also where its run is missing
    *gaps = (struct space_gaps){.count = 0};
    gaps->gaps = calloc((size_t)group->run_count + 1, sizeof(*gaps->gaps));
    CHECK(gaps->gaps != NULL);
    for (uint32_t i = 0; i < group->run_count; i++) {
        const struct space_run *run = &group->runs[i];
        uint64_t end = (uint64_t)run->start + run->count;
        if (!keeps(run))
            continue;
        add_gap(gaps, covered, run->start);
        covered = end > covered ? end : covered;
    }
    add_gap(gaps, covered, geometry_ag_block_count(space->geometry, ag));
}

void space_gaps_deinit(struct space_gaps *gaps)
{
    free(gaps->gaps);
    *gaps = (struct space_gaps){.count = 0};
}

// --- handing out blocks ------------------------------------------------------------------------

void space_pool_init(struct space_pool *pool, const struct space *space)
{
    *pool = (struct space_pool){.space = space};
}

void space_pool_deinit(struct space_pool *pool)
{
    space_gaps_deinit(&pool->gaps);
}

static bool run_is_listed(const struct space_run *run)
{
    return space_run_use(run) == SPACE_FREE || space_run_use(run) == SPACE_RESERVE;
}

// Of the gaps, what the group lists as free. Both are ascending.
static void keep_listed(const struct space_group *group, struct space_gaps *gaps)
{
    struct space_gaps listed = {.count = 0};
    uint32_t gap = 0;
    listed.gaps = calloc((size_t)gaps->count + group->run_count + 1, sizeof(*listed.gaps));
    CHECK(listed.gaps != NULL);
    for (uint32_t i = 0; i < group->run_count; i++) {
        const struct space_run *run = &group->runs[i];
        uint64_t run_end = (uint64_t)run->start + run->count;
        if (!run_is_listed(run))
            continue;
        while (gap < gaps->count && gaps->gaps[gap].start + gaps->gaps[gap].count <= run->start)
            gap++;
        for (uint32_t k = gap; k < gaps->count && gaps->gaps[k].start < run_end; k++) {
            uint64_t start = gaps->gaps[k].start, end = start + gaps->gaps[k].count;
            if (listed.count < gaps->count + group->run_count)
                add_gap(&listed, start > run->start ? start : run->start,
                        end < run_end ? end : run_end);
        }
    }
    space_gaps_deinit(gaps);
    *gaps = listed;
}

static bool run_is_any(const struct space_run *run)
{
    (void)run;
    return true;
}

// The next group's gaps; false if all were used up.
static bool open_next_group(struct space_pool *pool)
{
    const struct space *space = pool->space;
    uint32_t ag_count = space->geometry->ag_count;
    for (; pool->group_next < 2 * (uint64_t)ag_count; pool->group_next++) {
        bool is_listed = pool->group_next < ag_count;
        uint32_t ag = (uint32_t)(pool->group_next % ag_count);
        const struct space_group *group = &space->groups[ag];
        pool->has_met_tallied |= group->is_tallied;
        if (!is_listed && pool->has_met_tallied)
            return false;
        if (!group->is_initialised || group->is_tallied || (is_listed && group->is_unreadable))
            continue;
        space_gaps_deinit(&pool->gaps);
        space_gaps_find(space, ag,
                        is_listed || group->is_unreadable ? space_run_is_referenced : run_is_any,
                        &pool->gaps);
        if (is_listed)
            keep_listed(group, &pool->gaps);
        pool->gap = 0;
        pool->gap_first_block = geometry_ag_first_block(space->geometry, ag);
        pool->group_next++;
        return true;
    }
    return false;
}

uint64_t space_pool_take(struct space_pool *pool)
{
    for (;;) {
        for (; pool->gap < pool->gaps.count; pool->gap++) {
            struct space_run *gap = &pool->gaps.gaps[pool->gap];
            while (gap->count > 0) {
                uint64_t block = pool->gap_first_block + gap->start++;
                gap->count--;
                if (!spread_copy_is_place(pool->space->geometry, block))
                    return block;
            }
        }
        if (!open_next_group(pool))
            return 0;
    }
}
