// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/commit.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/plural.h"
#include "fs/check/check.h"
#include "fs/format/boot_signature.h"
#include "fs/format/format_change.h"
#include "fs/format/format_ticket.h"
#include "fs/format/lun_table_store.h"
#include "fsck/repair/superblocks.h"
#include "fsck/repair/undo.h"

typedef unsigned long long ull;

static int flush(struct check *check)
{
    return block_device_flush(check->device, check->environment->scheduler);
}

// --- journals --------------------------------------------------------------------------------

static int replay(struct check *check)
{
    struct journal_replay_report report = {0};
    if (check->overlay.dirty_count == 0)
        return 0;
    int result = journal_replay(check->journals, check->journal_count, &report);
    if (result == 0)
        check_note(check, "replayed %u journal%s: %llu record%s, %llu block%s written",
                   report.dirty_count, plural_s(report.dirty_count), (ull)report.record_count,
                   plural_s(report.record_count), (ull)report.written_count,
                   plural_s(report.written_count));
    return result;
}

static int empty_bad_journals(struct check *check)
{
    int result = 0;
    for (uint32_t slot = 0; slot < check->geometry.slot_count && result == 0; slot++) {
        struct journal_config config;
        check_configure_journal(check, slot, &config);
        if (check->bad_journals >> slot & 1)
            result = journal_format(&config);
    }
    return result;
}

// Those that were replayed or emptied have two good copies, and get them once more.
static int renew_worn_journals(struct check *check)
{
    int result = 0;
    for (uint32_t slot = 0; slot < check->geometry.slot_count && result == 0; slot++) {
        struct journal_config config;
        check_configure_journal(check, slot, &config);
        if (check->worn_journals >> slot & 1)
            result = journal_renew_headers(&config);
    }
    return result;
}

// --- changes ---------------------------------------------------------------------------------

static int write_change(struct check *check, const struct change *change)
{
    check_breathe(check);
    return block_device_write(check->device, check->environment->scheduler,
                              change->block * BLOCK_BYTES, change->bytes, BLOCK_BYTES);
}

static int write_changes(struct check *check)
{
    const struct change_log *log = &check->changes;
    int result = 0;
    progress_begin(&check->progress, "writing", "blocks");
    for (size_t i = 0; i < log->count && result == 0; i++) {
        if (i > 0 && log->changes[i].epoch != log->changes[i - 1].epoch)
            result = flush(check);
        if (result == 0)
            result = write_change(check, &log->changes[i]);
        progress_update(&check->progress, environment_boot_ns(check->environment), i, log->count);
    }
    return result == 0 ? flush(check) : result;
}

// --- all of it -------------------------------------------------------------------------------

static bool mark_is_needed(const struct check *check)
{
    return check->changes.count > 0 || check->rescued != NULL || check->bad_journals != 0;
}

// Files are looked at in every round, and one that could not be read at first may turn out to share
// blocks: the last round counts. (A repair that leaves nothing shared needs no word of it.)
static uint64_t unsaid_features(const struct check *check)
{
    const uint64_t *counts = check->problems.counts;
    return (counts[PROBLEM_CLONES_UNSAID] > 0 ? FEATURE_INCOMPAT_CLONES : 0u) |
           (counts[PROBLEM_MAPS_UNSAID] > 0 ? FEATURE_INCOMPAT_SHARED_MAPS : 0u);
}

static bool superblocks_are_bad(const struct check *check)
{
    const uint64_t *counts = check->found.counts;
    return counts[PROBLEM_SUPERBLOCK_COPY] + counts[PROBLEM_SUPERBLOCK_DIFFERS] +
                   counts[PROBLEM_SUPERBLOCK_BEHIND] + counts[PROBLEM_NEEDS_FSCK] +
                   counts[PROBLEM_DAMAGE_MET] >
               0 ||
           unsaid_features(check) != 0;
}

static int mend_tables(struct check *check)
{
    const struct lun_table_store store = {.device = check->device,
                                          .scheduler = check->environment->scheduler,
                                          .geometry = &check->geometry};
    int result = 0;
    for (unsigned i = 0; i < LUN_COUNT_MAX && result == 0; i++) {
        if (check->lun_tables.of[i] != NULL)
            result = lun_table_write(&store, check->lun_tables.of[i]);
    }
    return result;
}

static int write_all(struct check *check)
{
    uint32_t state = check->geometry.state & ~(uint32_t)SUPERBLOCK_STATES;
    int result = mend_tables(check);
    // A repair may take blocks from the file that has the room of a LUN which is about to leave.
    if (mark_is_needed(check) && geometry_indirect_target(&check->geometry) != 0)
        geometry_forget_lun(&check->geometry);
    check->geometry.feature_incompat |= unsaid_features(check);
    if (result == 0 && mark_is_needed(check))
        result = superblocks_write(check, state | SUPERBLOCK_STATE_NEEDS_FSCK);
    if (result == 0)
        result = replay(check);
    if (result == 0)
        result = write_changes(check);
    if (result == 0) // only now, since the changes have what was saved of them
        result = empty_bad_journals(check);
    if (result == 0)
        result = renew_worn_journals(check);
    if (result == 0 && (mark_is_needed(check) || superblocks_are_bad(check)))
        result = superblocks_write(check, state);
    return result == 0 ? superblocks_write_spread(check) : result;
}

// What overwrote the superblock has left its own signature, and udev and mount would act on it.
static void renew_boot_area(struct check *check)
{
    uint8_t bytes[BLOCK_BYTES] __attribute__((aligned(8)));
    for (uint64_t block = 0; block < FORMAT_TICKET_BLOCK; block++) {
        boot_signature_encode(bytes, block, &check->geometry);
        change_log_add(&check->changes, block, bytes);
    }
}

// What destroyed the first superblock has usually destroyed the signatures before it too. Another
// program's signature is overwritten only with -y, which a lost volume requires.
static bool needs_boot_area(const struct check *check)
{
    CLEANUP_FREE void *found = block_buffer_new(BLOCK_BYTES);
    uint8_t wanted[BLOCK_BYTES] __attribute__((aligned(8)));
    if (check->rescued != NULL && check->rescued->is_lost)
        return true;
    if (check->finding.places[0].verified == 0 || !check->has_no_other_signature)
        return false;
    boot_signature_encode(wanted, 0, &check->geometry);
    return block_device_read(check->device, check->environment->scheduler, 0, found, BLOCK_BYTES) ==
               0 &&
           memcmp(found, wanted, BLOCK_BYTES) != 0;
}

int commit(struct check *check)
{
    if (check->read_error != 0)
        return check->read_error;
    if (needs_boot_area(check))
        renew_boot_area(check);
    int result = undo_save(check);
    if (result < 0)
        return check_fail(check, result, "cannot write the undo file %s: %s",
                          check->options->undo_path, error_text(result));
    result = write_all(check);
    if (result < 0)
        return check_fail(check, result, "the repair failed: %s; run fsck.lunfs again",
                          error_text(result));
    check->was_changed = true;
    result = undo_finish(check);
    if (result < 0)
        return check_fail(check, result, "cannot write the undo file %s: %s",
                          check->options->undo_path, error_text(result));
    return 0;
}
