// SPDX-License-Identifier: Apache-2.0
#include "fsck/check_run.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/plural.h"
#include "fs/check/passes/group_details.h"
#include "fs/check/passes/passes.h"
#include "fsck/repair/commit.h"
#include "fsck/repair/losses.h"
#include "fsck/repair/repair.h"
#include "fsck/repair/undo.h"

typedef unsigned long long ull;

// --- one round -------------------------------------------------------------------------------

// What belongs to no round is done when all is written: it is not found again.
static int run_round(struct check *check)
{
    check_forget_round(check);
    memset(check->problems.counts, 0, sizeof(check->problems.counts));
    check->problems.is_silent = !check->options->is_verbose || check->is_dry_run;
    check->round++;
    check_note(check, "round %u", check->round + 1);
    int result = pass1_slots_again(check);
    return result == 0 ? check_run_passes(check) : result;
}

// --- the rounds ------------------------------------------------------------------------------

// Each stage once is enough for most, a circle of directories needs some twice.
enum { ROUNDS_MAX = 32 };

// A superblock that was found by a scan, or in the LUN's last block, may describe less than the
// volume has.
static bool reaches_outside(const struct check *check)
{
    const uint64_t *counts = check->problems.counts;
    bool is_uncertain =
        check->rescued != NULL || check->finding.chosen == FORMAT_SUPERBLOCK_COUNT - 1;
    return is_uncertain && !check->options->may_shrink &&
           counts[PROBLEM_EXTENT] + counts[PROBLEM_DIRENT_TARGET] > 0;
}

static int refuse_outside(struct check *check)
{
    check->is_beyond_repair = true;
    return check_fail(
        check, -ERROR_VOLUME_SHRUNK,
        "files refer to blocks outside the volume that was found: the LUN has shrunk, or an "
        "additional LUN is missing. Nothing was repaired; --shrink discards those blocks");
}

static int repair_in_memory(struct check *check)
{
    while (problem_stage_first(&check->problems) != PROBLEM_STAGE_COMMIT) {
        if (reaches_outside(check))
            return refuse_outside(check);
        int result = check->round < ROUNDS_MAX
                         ? repair_stage(check, problem_stage_first(&check->problems))
                         : -ERROR_BLOCK_CONTENT;
        // What a stage has done until then is as sound as a repair that was cut off.
        if (result == -ENOSPC && group_details_add_roomy(check))
            result = 0;
        if (result == 0)
            group_details_add_faulty(check);
        if (result < 0 && error_is_check(result))
            check->is_beyond_repair = true;
        if (result < 0)
            return check_fail(check, result, "cannot repair the volume (%s); nothing was written",
                              error_text(result));
        result = run_round(check);
        if (result < 0)
            return result;
    }
    return losses_resolve(check);
}

static int put_right(struct check *check)
{
    int result = repair_in_memory(check);
    return result == 0 ? commit(check) : result;
}

// The repair of -y without its writes. The verdict is about the volume as it is.
static int learn_losses(struct check *check)
{
    const struct check_totals totals = check->totals;
    check->is_dry_run = true;
    int result = repair_in_memory(check);
    check->is_dry_run = false;
    check->totals = totals;
    check->problems = check->found;
    return result == -ECANCELED ? result : 0; // It has said why a repair would fail.
}

static int check_volume(struct check *check)
{
    int result = pass1_slots(check);
    if (result == 0)
        result = pass1_slots_again(check);
    if (result < 0)
        return result;
    if (check->options->is_preen && !check->options->is_forced &&
        problem_count(&check->problems) == 0) {
        check_note(check, "unmounted cleanly; check skipped (use -f to force it)");
        return 0;
    }
    result = check_run_passes(check);
    check->found = check->problems;
    if (result == 0 && problem_count(&check->problems) > 0 && check_may_repair(check))
        result = put_right(check);
    else if (result == 0 && check->plans_repair && problem_unsafe_count(&check->problems) > 0)
        result = learn_losses(check);
    return result;
}

// --- the end ---------------------------------------------------------------------------------

static void print_counts(struct check *check)
{
    const struct check_totals *totals = &check->totals;
    check_note(check, "%llu file%s, %llu %s, %llu orphan%s, %llu block%s used",
               (ull)totals->file_count, plural_s(totals->file_count), (ull)totals->directory_count,
               plural(totals->directory_count, "directory", "directories"),
               (ull)totals->orphan_count, plural_s(totals->orphan_count),
               (ull)totals->used_block_count, plural_s(totals->used_block_count));
}

static const char *why_nothing_was_done(const struct check *check)
{
    if (check->options->no_changes)
        return "nothing was written (-n)";
    if (check->options->is_yes)
        return "nothing was repaired";
    return "nothing was repaired; the repair needs -y and may lose data (see fsck.lunfs(8))";
}

static int sum_up(struct check *check)
{
    uint64_t errors = problem_error_count(&check->found);
    const char *path = check->options->path;
    progress_clear(&check->progress);
    if (check->options->restore_path != NULL) {
        fprintf(check->out,
                "%s: the repair was undone; the volume has its earlier problems again\n", path);
        return FSCK_EXIT_CORRECTED;
    }
    problem_report_end(&check->found);
    print_counts(check);
    if (check->problem_sink == NULL && problem_unsafe_count(&check->found) > 0)
        losses_print(check->losses, check->was_changed, check->out);
    if (errors > 0 && !check->was_changed) {
        fprintf(check->out, "%s: %llu problem%s, %s\n", path, (ull)errors, plural_s(errors),
                why_nothing_was_done(check));
        return FSCK_EXIT_UNCORRECTED;
    }
    bool is_dirty = check->problems.counts[PROBLEM_JOURNAL_DIRTY] > 0 || check->orphan_count > 0;
    fprintf(check->out, "%s: clean%s\n", path,
            check->was_changed ? " after repair"
            : is_dirty         ? ", except for recovery that the next mount performs automatically"
                               : "");
    return check->was_changed ? FSCK_EXIT_CORRECTED : FSCK_EXIT_CLEAN;
}

static int say_cancelled(struct check *check)
{
    check_fail(check, -ECANCELED, "interrupted; the check is incomplete");
    return FSCK_EXIT_CANCELLED;
}

static int release_claim(struct check *check, int status)
{
    if (check->claim_error < 0) {
        check_fail(check, check->claim_error,
                   "lost exclusive access to the volume (multi-mount protection): %s",
                   error_text(check->claim_error));
        return FSCK_EXIT_OPERATIONAL;
    }
    if (!check->claim.is_held)
        return status;
    int result = block_device_flush(check->device, check->environment->scheduler);
    if (result == 0)
        result = claim_release(&check->claim);
    if (result == 0)
        return status;
    check_fail(check, result, "cannot write to the device: %s", error_text(result));
    return FSCK_EXIT_OPERATIONAL;
}

static int status_of(struct check *check, int result)
{
    if (check->read_error != 0) {
        check_fail(check, check->read_error,
                   "cannot read the device: %s; this is no medium error, so nothing was repaired: "
                   "check the paths and run fsck.lunfs again",
                   error_text(check->read_error));
        return FSCK_EXIT_OPERATIONAL;
    }
    if (result == 0)
        return sum_up(check);
    if (result == -ECANCELED)
        return say_cancelled(check);
    return check->is_beyond_repair ? FSCK_EXIT_UNCORRECTED : FSCK_EXIT_OPERATIONAL;
}

int check_run(struct check *check)
{
    check_init(check);
    check->plans_repair = check->losses != NULL && !check->options->is_preen;
    int result = pass0_superblock(check);
    if (result == 0)
        result = check->options->restore_path != NULL ? undo_restore(check) : check_volume(check);
    int status = release_claim(check, status_of(check, result));
    check_deinit(check);
    return status;
}
