// SPDX-License-Identifier: Apache-2.0
#include "fs/check/passes/passes.h"

#include <stdlib.h>

#include "fs/check/bad_journal.h"
#include "fs/check/block_reader.h"
#include "fs/check/passes/group_details.h"

static void clear_progress(void *context)
{
    struct check *check = context;
    progress_clear(&check->progress);
}

static void forget_gathered(struct check *check)
{
    space_pool_deinit(&check->pool);
    space_deinit(&check->space);
    overlaps_deinit(&check->overlaps);
    inode_table_deinit(&check->inodes);
    quota_sums_deinit(&check->quotas);
    block_set_deinit(&check->shared_nodes);
    subtree_cache_deinit(&check->subtrees);
    free(check->lost_nodes.all);
    check->lost_nodes = (struct lost_nodes){.count = 0};
    free(check->unclaimed_nodes.numbers);
    check->unclaimed_nodes = (struct block_numbers){.count = 0};
    free(check->unknown_space.ranges);
    check->unknown_space = (struct unknown_space){.count = 0};
    check->has_map_trees = false;
    free(check->groups);
    free(check->strays.leaves);
    check->strays = (struct stray_leaves){.count = 0};
    check->groups = NULL;
    check->file_count = check->directory_count = check->orphan_count = 0;
}

void check_forget_round(struct check *check)
{
    forget_gathered(check);
    free(check->flipped.numbers);
    check->flipped = (struct block_numbers){.count = 0};
}

static int gather_reachable(struct check *check)
{
    int result = pass2_groups(check);
    if (result < 0)
        return result;
    pass2_spread_copies(check);
    pass6_quota_blocks(check);
    return pass3_inodes(check);
}

// Begins anew whenever a tallied group turns out to have a fault. A step prints only the first
// time.
static int gather(struct check *check)
{
    static int (*const steps[])(struct check * check) = {gather_reachable, pass3_lost_inodes};
    const struct problems before = check->problems;
    size_t flipped_count = check->flipped.count, printed = 0;
    int result = 0;
    for (size_t step = 0; step < sizeof(steps) / sizeof(steps[0]) && result == 0;) {
        check->problems.is_silent = before.is_silent || step < printed;
        printed += step == printed;
        result = steps[step++](check);
        if (result != 0 || !group_details_add_faulty(check))
            continue;
        forget_gathered(check);
        check->problems = before;
        check->flipped.count = flipped_count;
        step = 0;
    }
    check->problems.is_silent = before.is_silent;
    return result;
}

int check_run_passes(struct check *check)
{
    int result = gather(check);
    if (result < 0)
        return result;
    pass4_directories(check);
    pass5_space(check);
    pass6_quotas(check);
    space_pool_init(&check->pool, &check->space);
    result = check_cancelled(check);
    check->totals = (struct check_totals){result == 0, check->file_count, check->directory_count,
                                          check->orphan_count, check->space.used_block_count};
    return result;
}

void check_deinit(struct check *check)
{
    if (check->has_overlay)
        journal_scan_deinit(&check->overlay);
    bad_journals_free(check->salvaged_journals);
    free(check->outdated_inodes.numbers);
    block_reader_free(check->reader);
    check_forget_round(check);
    free(check->detailed_groups.numbers);
    lun_tables_deinit(&check->lun_tables);
    block_set_deinit(&check->adopted_leaves);
    change_log_deinit(&check->changes);
}

void check_init(struct check *check)
{
    check->problems = (struct problems){
        .out = check->out,
        // After the repair it would be too late to ask for the whole list of losses.
        .is_verbose = check->options->is_verbose || check->options->may_shrink,
        .before_line = clear_progress,
        .context = check,
        .sink = check->problem_sink,
    };
    progress_init(&check->progress);
    change_log_init(&check->changes);
    check->reader = block_reader_new(check);
}

int check_survey(struct check *check)
{
    check_init(check);
    check->problems.is_silent = true;
    int result = pass0_superblock(check);
    if (result < 0)
        return result;
    pass1_claim(check);
    for (uint32_t slot = 0; slot < check->geometry.slot_count; slot++)
        pass1_slot(check, slot);
    result = pass1_slots_again(check);
    if (result == 0)
        result = check_run_passes(check);
    progress_clear(&check->progress);
    return result;
}

void check_survey_end(struct check *check)
{
    check_deinit(check);
}
