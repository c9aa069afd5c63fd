// SPDX-License-Identifier: Apache-2.0
// What follows only from many objects together, on a volume that nobody holds still. They were
// looked at one after the other, and are compared only where a second look
// (fs/check/scrub/read_set.h) shows that this is as good as all at one moment:
//
//   first look    groups ─ quotas ─ directories ─ orphan lists ─┬─ files ─┐
//   second look                                                 │         └─ all but the files
//                                     unchanged from here on ◄──┘
//
//   unchanged                          so while files were looked at        is compared
//   superblock, directories, lists     no inode came, went or got a link    links, parents, orphans
//   ... and a group                    none of its blocks changed hands     that group's space
//   ... and buckets and ledgers        no owner has got or lost anything    quotas
//
// Files themselves may change. But if one has while it was read without its lock, a group that does
// not add up proves nothing, and counts as not compared.
//
// Directories come first,
// or this would look like a wrong count although no directory changed after it was read:
//
//   scrub    reads A: "f" ─ reads f: 1 link ───────────── reads B: "g" ─► f has 2 names
//   others                                   link A/f B/g
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/check/passes/passes.h"
#include "fs/check/quota_blocks.h"
#include "fs/check/scrub/scrub_private.h"

enum { INODES_A_BREATH = 4096 };

struct changes {
    bool of_names, of_quotas, of_map;
    bool *of_groups; // one for each
};

// --- the second look -----------------------------------------------------------------------------

static void note_change(struct changes *changes, struct scrub_object object)
{
    if (object.kind == SCRUB_GROUP)
        changes->of_groups[object.id] = !SABOTAGE(scrub_compares_changed_groups);
    else if (object.kind == SCRUB_MAP)
        changes->of_map = true;
    else if (object.kind == SCRUB_QUOTA || object.kind == SCRUB_LEDGER)
        changes->of_quotas = !SABOTAGE(scrub_compares_changed_quotas);
    else
        changes->of_names = !SABOTAGE(scrub_compares_changed_names);
}

static int validate_object(struct scrub *scrub, const struct scrub_noted *noted,
                           struct changes *changes)
{
    int result =
        noted->has_changed ? 0 : scrub_look_is_unchanged(scrub, noted->object, &noted->blocks);
    if (result == 0)
        note_change(changes, noted->object);
    return result < 0 ? result : scrub_breathe(scrub);
}

static int validate_superblock(struct scrub *scrub)
{
    struct check *check = &scrub->check;
    struct format_superblock_place before = check->finding.places[check->finding.chosen];
    int result = scrub_take(scrub, SCRUB_SUPERBLOCK, 0);
    if (result != 0)
        return result;
    format_superblock_find(check->device, check->environment->scheduler, &check->finding);
    scrub_drop(scrub);
    int chosen = check->finding.chosen;
    if (chosen < 0 || check->finding.places[chosen].version != before.version ||
        memcmp(&check->finding.places[chosen].geometry, &check->geometry,
               sizeof(check->geometry)) != 0)
        scrub->has_met_change = true;
    return 0;
}

static int validate(struct scrub *scrub, struct changes *changes)
{
    int result = 0;
    scrub_begin(scrub, "changed objects", scrub->noted_count);
    for (size_t i = 0; i < scrub->noted_count && result == 0 && !changes->of_names; i++) {
        result = validate_object(scrub, &scrub->noted[i], changes);
        scrub->status.done = i + 1;
    }
    scrub->has_met_change = scrub->has_met_change || changes->of_names;
    return result == 0 ? validate_superblock(scrub) : result;
}

// --- comparing -----------------------------------------------------------------------------------

static int report_and_breathe(struct scrub *scrub)
{
    scrub_report(scrub, &scrub->check.problems, &scrub->findings);
    return scrub_breathe(scrub);
}

static int compare_links(struct scrub *scrub)
{
    struct check *check = &scrub->check;
    int result = 0;
    scrub_begin(scrub, "links", check->inodes.count);
    scrub_report(scrub, &scrub->online.suspicions, &scrub->suspicions);
    for (size_t i = 0; i < check->inodes.count && result == 0; i++) {
        pass4_inode(check, &check->inodes.records[i]);
        scrub->status.done = i + 1;
        if ((i + 1) % INODES_A_BREATH == 0 || i + 1 == check->inodes.count)
            result = report_and_breathe(scrub);
    }
    scrub->status.are_links_compared = result == 0;
    return result;
}

static bool has_changed(const struct check *check, const struct changes *changes, uint32_t ag)
{
    return check->space.groups[ag].is_initialised ? changes->of_groups[ag] : changes->of_map;
}

// A shared node that changes hands between the looks at two files is counted for both, and so are
// its blocks, whose own groups stay as they were.
static bool may_have_miscounted(const struct scrub *scrub, const struct changes *changes,
                                uint32_t group_count)
{
    for (uint32_t ag = 0; ag < group_count; ag++) {
        if (scrub->check.space.groups[ag].has_shared_nodes &&
            has_changed(&scrub->check, changes, ag))
            return true;
    }
    return scrub->may_have_miscounted;
}

static int compare_space(struct scrub *scrub, const struct changes *changes, uint32_t group_count)
{
    struct check *check = &scrub->check;
    bool is_doubtful = may_have_miscounted(scrub, changes, group_count);
    scrub_begin(scrub, "space", group_count);
    pass5_feature(check);
    int result = report_and_breathe(scrub);
    for (uint32_t ag = 0; ag < group_count && result == 0; ag++) {
        scrub->status.done = ag;
        if (has_changed(check, changes, ag))
            continue;
        pass5_group(check, ag);
        if (is_doubtful && scrub->findings.count > 0)
            scrub_forget_findings(scrub);
        else
            scrub->status.groups_compared += check->space.groups[ag].is_initialised;
        result = report_and_breathe(scrub);
    }
    return result;
}

static int compare_quotas(struct scrub *scrub)
{
    pass6_quotas(&scrub->check);
    scrub->status.are_quotas_compared = true;
    return report_and_breathe(scrub);
}

int scrub_relations(struct scrub *scrub)
{
    uint32_t group_count = scrub->check.geometry.ag_count;
    CLEANUP_FREE bool *of_groups = memory_new(group_count * sizeof(*of_groups));
    struct changes changes = {.of_groups = of_groups};
    if (scrub->has_met_change)
        return 0;
    int result = validate(scrub, &changes);
    if (result != 0 || scrub->has_met_change)
        return result;
    result = compare_links(scrub);
    if (result == 0)
        result = compare_space(scrub, &changes, group_count);
    if (result == 0 && !(changes.of_quotas && quota_blocks_count(&scrub->check)))
        result = compare_quotas(scrub);
    return result;
}
