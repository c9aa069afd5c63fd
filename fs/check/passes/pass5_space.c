// SPDX-License-Identifier: Apache-2.0
// Assumes that all that uses or frees blocks was gathered. Sorts each group's runs and sweeps over
// them: every block belongs to exactly one, or to as many files that share it as the group says.
// Leaves the runs sorted, for the repair.
#include "base/plural.h"
#include "fs/check/check.h"
#include "fs/check/passes/inode_map.h"
#include "fs/check/passes/passes.h"

typedef unsigned long long ull;

struct sweep {
    struct check *check;
    uint32_t ag;
    uint64_t first_block; // of the group
};

// What the group itself writes anew: its reserve is free space too, only that it stands in the
// header, and its tree goes to other blocks.
static bool is_the_groups(const struct space_run *run)
{
    enum space_use use = space_run_use(run);
    return use == SPACE_FREE || use == SPACE_RESERVE || use == SPACE_FREE_TREE || use == SPACE_LENT;
}

static void rebuild_borrower(struct check *check, const struct space_run *run)
{
    if (space_run_use(run) == SPACE_LENT)
        check->space.groups[space_run_owner(run)].needs_rebuild = true;
}

static void rebuild_owner(struct check *check, const struct space_run *run)
{
    inode_table_find(&check->inodes, space_run_owner(run))->seen |= INODE_SEEN_BAD_TREE;
}

static bool report_unmarked(struct check *check, uint64_t block, const struct space_run *own,
                            const struct space_run *shared)
{
    if (space_run_use(own) != SPACE_TREE || space_run_use(shared) != SPACE_SHARED_TREE)
        return false;
    rebuild_owner(check, own);
    inode_map_report_mark(check, space_run_owner(own), block);
    return true;
}

static void report_overlap(const struct sweep *sweep, const struct space_run *before,
                           const struct space_run *run, uint64_t count)
{
    struct check *check = sweep->check;
    bool is_free = is_the_groups(before) || is_the_groups(run);
    uint64_t block = sweep->first_block + run->start;
    check->space.groups[sweep->ag].needs_rebuild = true;
    if (report_unmarked(check, block, before, run) || report_unmarked(check, block, run, before))
        return;
    rebuild_borrower(check, before);
    rebuild_borrower(check, run);
    if (!is_free)
        overlaps_add(&check->overlaps, block, count, before, run);
    problem_report(&check->problems, is_free ? PROBLEM_USED_AND_FREE : PROBLEM_USED_TWICE, block,
                   "%llu block%s: %s %llu, and %s %llu", (ull)count, plural_s(count),
                   space_use_name(space_run_use(before)), (ull)space_run_owner(before),
                   space_use_name(space_run_use(run)), (ull)space_run_owner(run));
}

// Earlier files that share what the run has for itself: none of them may keep it.
static void add_earlier(const struct sweep *sweep, const struct space_group *group, uint32_t index)
{
    const struct space_run *run = &group->runs[index];
    uint64_t end = (uint64_t)run->start + run->count;
    for (uint32_t i = 0; i < index; i++) {
        const struct space_run *before = &group->runs[i];
        uint64_t before_end = (uint64_t)before->start + before->count;
        if (space_run_use(before) == SPACE_SHARED && before_end > run->start)
            overlaps_add(&sweep->check->overlaps, sweep->first_block + run->start,
                         (before_end < end ? before_end : end) - run->start, before, run);
    }
}

static void report_leak(struct sweep *sweep, uint64_t start, uint64_t count)
{
    sweep->check->space.groups[sweep->ag].needs_rebuild = true;
    problem_report(&sweep->check->problems, PROBLEM_LEAKED, sweep->first_block + start,
                   "%llu block%s in group %u", (ull)count, plural_s(count), sweep->ag);
}

// --- a group ---------------------------------------------------------------------------------

static uint64_t end_of(const struct space_run *run)
{
    return (uint64_t)run->start + run->count;
}

// Those that reach furthest so far: of shared data, of shared nodes, and of all else.
struct furthest {
    const struct space_run *shared, *nodes, *alone;
};

// What comes next must not overlap what is somebody's alone, and nothing if it is that itself.
static void look_for_overlap(struct sweep *sweep, const struct space_group *group, uint32_t index,
                             const struct furthest *furthest)
{
    const struct space_run *run = &group->runs[index], *before = furthest->alone;
    bool is_shared = space_run_use(run) == SPACE_SHARED;
    if (!is_shared && !is_the_groups(run) && end_of(furthest->shared) > run->start)
        add_earlier(sweep, group, index);
    if (!is_shared && end_of(furthest->shared) > end_of(before))
        before = furthest->shared;
    if (space_run_use(run) != SPACE_SHARED_TREE && end_of(furthest->nodes) > end_of(before))
        before = furthest->nodes;
    uint64_t end = end_of(before) < end_of(run) ? end_of(before) : end_of(run);
    if (end > run->start)
        report_overlap(sweep, before, run, end - run->start);
}

static void sweep_runs(struct sweep *sweep, const struct space_group *group)
{
    uint64_t covered = 0; // everything below is accounted for
    static const struct space_run none;
    struct furthest furthest = {&none, &none, &none};
    for (uint32_t i = 0; i < group->run_count; i++) {
        const struct space_run *run = &group->runs[i];
        enum space_use use = space_run_use(run);
        if (use == SPACE_DEBT)
            continue;
        const struct space_run **reached = use == SPACE_SHARED        ? &furthest.shared
                                           : use == SPACE_SHARED_TREE ? &furthest.nodes
                                                                      : &furthest.alone;
        look_for_overlap(sweep, group, i, &furthest);
        if (run->start > covered && !group->is_unreadable)
            report_leak(sweep, covered, run->start - covered);
        if (end_of(run) > covered)
            covered = end_of(run);
        if (end_of(run) > end_of(*reached))
            *reached = run;
    }
    uint64_t block_count = geometry_ag_block_count(&sweep->check->geometry, sweep->ag);
    if (covered < block_count && !group->is_unreadable)
        report_leak(sweep, covered, block_count - covered);
}

static void check_debts(const struct sweep *sweep, const struct space_group *group,
                        const struct reference_runs *files)
{
    for (uint32_t i = 0; i < group->run_count; i++) {
        const struct space_run *run = &group->runs[i];
        if (space_run_use(run) != SPACE_DEBT ||
            !reference_runs_have_ownerless(files, run->start, end_of(run)))
            continue;
        rebuild_owner(sweep->check, run);
        inode_map_report_debt(sweep->check, space_run_owner(run), sweep->first_block + run->start,
                              "it covers blocks that the file does not have");
    }
}

static void report_owners(struct check *check, uint64_t block, const char *detail)
{
    problem_report(&check->problems, PROBLEM_REFERENCE_COUNT, block, "%s", detail);
}

// The owners that the group counts, against the files that have the blocks.
static void compare_references(struct sweep *sweep, struct space_group *group)
{
    struct reference_runs files;
    struct reference_difference found;
    reference_runs_of_files(group, &files);
    check_debts(sweep, group, &files);
    for (uint64_t from = 0;
         !group->is_unreadable && reference_runs_differ(&group->references, &files, from, &found);
         from = found.end) {
        group->needs_rebuild = true;
        TEXT(detail, 128);
        text_add(&detail, "%llu block%s: recorded %llu, counted %llu",
                 (ull)(found.end - found.start), plural_s(found.end - found.start),
                 (ull)found.owners[0], (ull)found.owners[1]);
        report_owners(sweep->check, sweep->first_block + found.start, detail.bytes);
    }
    reference_runs_deinit(&files);
}

static void report_uninitialised(const struct sweep *sweep, const struct space_group *group)
{
    const struct space_run *run = &group->runs[0];
    problem_report(&sweep->check->problems, PROBLEM_USED_UNINITIALISED,
                   sweep->first_block + run->start, "group %u: %s %llu", sweep->ag,
                   space_use_name(space_run_use(run)), (ull)space_run_owner(run));
}

static void sweep_group(struct sweep *sweep, struct space_group *group)
{
    sweep_runs(sweep, group);
    compare_references(sweep, group);
}

void pass5_feature(struct check *check)
{
    if (check->has_map_trees && !(check->geometry.feature_incompat & FEATURE_INCOMPAT_SHARED_MAPS))
        problem_report(&check->problems, PROBLEM_MAPS_UNSAID, FORMAT_SUPERBLOCK_BLOCK,
                       "an inode has a map tree");
    bool is_said = (check->geometry.feature_incompat & FEATURE_INCOMPAT_CLONES) != 0;
    for (uint32_t ag = 0; ag < check->geometry.ag_count && !is_said; ag++) {
        if (!check->space.groups[ag].has_shared_data)
            continue;
        problem_report(&check->problems, PROBLEM_CLONES_UNSAID, FORMAT_SUPERBLOCK_BLOCK,
                       "first found in group %u", ag);
        return;
    }
}

void pass5_group(struct check *check, uint32_t ag)
{
    struct sweep sweep = {check, ag, geometry_ag_first_block(&check->geometry, ag)};
    struct space_group *group = &check->space.groups[ag];
    if (group->is_tallied) {
        if (!space_group_adds_up(&check->space, ag)) // in a scrub, which does not gather again
            report_owners(check, sweep.first_block,
                          "somewhere in this group; fsck.lunfs -n names the blocks");
        return;
    }
    space_group_sort(group);
    if (group->is_initialised || group->is_unreadable)
        sweep_group(&sweep, group);
    else if (group->run_count > 0)
        report_uninitialised(&sweep, group);
}

void pass5_space(struct check *check)
{
    pass5_feature(check);
    progress_begin(&check->progress, "space", "groups");
    for (uint32_t ag = 0; ag < check->geometry.ag_count; ag++) {
        progress_update(&check->progress, environment_boot_ns(check->environment), ag,
                        check->geometry.ag_count);
        pass5_group(check, ag);
    }
}
