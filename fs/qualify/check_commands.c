// SPDX-License-Identifier: Apache-2.0
// Each kind of command does what it says, to the range that it names. One host sends it, and
// another reads the result.
#include <sys/param.h>

#include "base/random.h"
#include "fs/qualify/board.h"
#include "fs/qualify/checks.h"
#include "fs/qualify/pattern.h"
#include "fs/qualify/trial_io.h"

void qualify_capacity(struct trial *trial)
{
    uint64_t far[FAR_BLOCKS_MAX];
    unsigned count = far_offsets(trial->lun.whole.device.size_bytes, far);
    for (unsigned round = 0; board_repeats(trial, round); round++) {
        const struct subject_path *path = subject_disk(&trial->lun, round);
        uint64_t version = trial_version(trial);
        for (unsigned i = trial->rank; i < count; i += trial->options.host_count)
            trial_put(trial, path, BLOCK_BYTES, far[i], version);
        board_step(trial, 0);
        for (unsigned i = 0; i < count; i++)
            trial_expect(trial, path, BLOCK_BYTES, far[i], version,
                         "a write to a high address was lost, or landed at another address");
    }
    trial_find(trial, OUTCOME_PASSED, "%u blocks, up to the last one, kept their own data", count);
}

void qualify_flush(struct trial *trial)
{
    uint64_t plain = single_offset(trial->rank, 0), forced = single_offset(trial->rank, 1);
    for (unsigned round = 0; board_repeats(trial, round); round++) {
        const struct subject_path *path = subject_disk(&trial->lun, round);
        uint64_t version = trial_version(trial);
        trial_put(trial, path, BLOCK_BYTES, plain, version);
        trial_io(trial, path, TRANSFER_FLUSH, 0, 0);
        pattern_fill(trial->buffer, BLOCK_BYTES, forced, version);
        trial_io(trial, path, TRANSFER_WRITE_FUA, BLOCK_BYTES, forced);
        board_step(trial, 0);
        trial_expect(trial, path, (size_t)2 * BLOCK_BYTES, single_offset(trial_neighbor(trial), 0),
                     version, "a flushed or forced write is missing");
    }
    trial_find(trial, OUTCOME_PASSED, "%s",
               trial->lun.whole.device.has_volatile_cache
                   ? "flushes and forced writes succeed, and other hosts read their data"
                   : "the LUN reports no volatile cache, so it gets no flushes; synchronous writes "
                     "succeed");
}

// Within a host's region, and the same on all hosts. Both ends are odd blocks, so that a target
// which rounds to larger units shows.
struct gap {
    size_t begin, end;
};

static struct gap choose_gap(unsigned round)
{
    enum { CHOICES = BULK_BYTES / BLOCK_BYTES / 4 };
    struct random random;
    random_init(&random, round);
    size_t before = 2 * random_below(&random, CHOICES) + 1;
    size_t after = 2 * random_below(&random, CHOICES) + 1;
    return (struct gap){before * BLOCK_BYTES, BULK_BYTES - after * BLOCK_BYTES};
}

static const char spilled[] = "data outside the range was changed";

static const char *complaint_of(enum transfer kind)
{
    return kind == TRANSFER_ZERO ? "a zeroed range still holds data"
                                 : "a discard destroyed a later write";
}

// Linux may refuse both commands on a path that a map holds. They then go to the map.
static void clear_gap(struct trial *trial, unsigned round, enum transfer kind)
{
    const struct subject_path *path = subject_disk(&trial->lun, round);
    uint64_t own = region_offset(trial->rank), other = region_offset(trial_neighbor(trial));
    uint64_t version = trial_version(trial), inside = kind == TRANSFER_ZERO ? 0 : version + 1;
    struct gap gap = choose_gap(round);
    size_t length = gap.end - gap.begin;
    trial_put(trial, path, BULK_BYTES, own, version);
    board_step(trial, 0);
    trial_expect(trial, path, BULK_BYTES, other, version, "a large write is missing");
    board_step(trial, 0);
    pattern_fill(trial->buffer, length, own + gap.begin, inside);
    if (trial_continues(trial) && trial_try(trial, path, kind, NULL, length, own + gap.begin) != 0)
        trial_io(trial, &trial->lun.whole, kind, length, own + gap.begin);
    if (kind == TRANSFER_DISCARD) {
        // Also after an interruption, because discarded blocks may read as anything.
        if (trial_try(trial, path, TRANSFER_WRITE, trial->buffer, length, own + gap.begin) != 0)
            trial_io(trial, path, TRANSFER_WRITE, length, own + gap.begin);
        trial_pause(trial, trial->settle_ms);
    }
    board_step(trial, 0);
    trial_expect(trial, path, gap.begin, other, version, spilled);
    trial_expect(trial, path, BULK_BYTES - gap.end, other + gap.end, version, spilled);
    trial_expect(trial, path, length, other + gap.begin, inside, complaint_of(kind));
}

// --- whole pages of a thin array ---------------------------------------------------------------

// A step after so many bytes shows the other hosts that this one is not silent.
enum { STEP_BYTES = 8 * BULK_BYTES };

// The first host writes, also after an interruption, because discarded blocks may read as anything.
static void put_range(struct trial *trial, uint64_t begin, uint64_t end, uint64_t version)
{
    for (uint64_t at = begin; at < end; at += BULK_BYTES) {
        size_t length = MIN(end - at, (uint64_t)BULK_BYTES);
        if (trial->rank == 0) {
            pattern_fill(trial->buffer, length, at, version);
            if (trial_try(trial, &trial->lun.whole, TRANSFER_WRITE, trial->buffer, length, at) != 0)
                trial_io(trial, &trial->lun.whole, TRANSFER_WRITE, length, at);
        }
        if ((at - begin) % STEP_BYTES == STEP_BYTES - BULK_BYTES)
            board_step(trial, 0);
    }
}

// The last host reads.
static void expect_range(struct trial *trial, uint64_t begin, uint64_t end, uint64_t version,
                         const char *complaint)
{
    for (uint64_t at = begin; at < end; at += BULK_BYTES) {
        if (trial->rank == trial->options.host_count - 1)
            trial_expect(trial, &trial->lun.whole, MIN(end - at, (uint64_t)BULK_BYTES), at, version,
                         complaint);
        if ((at - begin) % STEP_BYTES == STEP_BYTES - BULK_BYTES)
            board_step(trial, 0);
    }
}

// An array may ignore parts of pages, and treat whole ones in another way.
static void clear_page(struct trial *trial, enum transfer kind)
{
    const struct page_area *area = &trial->lun.page_area;
    uint64_t version = trial_version(trial), inside = kind == TRANSFER_ZERO ? 0 : version + 1;
    put_range(trial, area->begin, area->end, version);
    if (!board_step(trial, 0))
        return;
    if (trial->rank == 0)
        trial_io(trial, &trial->lun.whole, kind, area->gap_end - area->gap_begin, area->gap_begin);
    if (kind == TRANSFER_DISCARD) {
        put_range(trial, area->gap_begin, area->gap_end, inside);
        trial_pause(trial, trial->settle_ms);
    }
    board_step(trial, 0);
    expect_range(trial, area->begin, area->gap_begin, version, spilled);
    expect_range(trial, area->gap_end, area->end, version, spilled);
    expect_range(trial, area->gap_begin, area->gap_end, inside, complaint_of(kind));
}

// False if the array has pages, and none could be covered.
static bool clear_gaps_and_page(struct trial *trial, enum transfer kind)
{
    const struct page_area *area = &trial->lun.page_area;
    for (unsigned round = 0; board_repeats(trial, round); round++)
        clear_gap(trial, round, kind);
    if (board_max(trial, trial->lun.page_bytes) <= BLOCK_BYTES)
        return true;
    if (!board_agrees(trial, area->gap_begin) || !board_agrees(trial, area->gap_end) ||
        area->end == 0)
        return false;
    if (board_is_well(trial))
        clear_page(trial, kind);
    return true;
}

static void report_untested_page(struct trial *trial)
{
    TEXT(size, 32);
    text_add_size(&size, trial->lun.page_bytes);
    trial_find(trial, OUTCOME_WARNING,
               "not exercised on a whole page of the array (%s): that needs pages of at most %d "
               "MiB, alike on all hosts, and a LUN of 64 MiB plus three pages",
               size.bytes, PAGE_BYTES_MAX / MIB);
}

void qualify_zeroes(struct trial *trial)
{
    if (!clear_gaps_and_page(trial, TRANSFER_ZERO))
        report_untested_page(trial);
    trial_find(trial, OUTCOME_PASSED, "exactly the zeroed ranges read as zeroes%s",
               trial->lun.whole.device.makes_zeros ? "" : "; the host has to write them");
}

void qualify_discard(struct trial *trial)
{
    TEXT(size, 32);
    if (board_max(trial, trial->lun.whole.device.takes_discards) == 0) {
        trial_find(trial, OUTCOME_SKIPPED, "the LUN takes no discards, so lunfs sends none");
        return;
    }
    if (!clear_gaps_and_page(trial, TRANSFER_DISCARD))
        report_untested_page(trial);
    text_add_size(&size, trial->lun.page_bytes);
    trial_find(trial, OUTCOME_PASSED,
               "discards changed neither adjacent data nor later writes, with the page size of %s "
               "that the LUN reports",
               size.bytes);
}
