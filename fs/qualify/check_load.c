// SPDX-License-Identifier: Apache-2.0
// The LUN while all hosts write: how long a heartbeat takes, and whether data and keys survive the
// faults that the administrator causes.
#include <errno.h>
#include <stdio.h>

#include "base/host/clock.h"
#include "fs/protocol/mount_options.h"
#include "fs/qualify/board.h"
#include "fs/qualify/checks.h"
#include "fs/qualify/keys.h"
#include "fs/qualify/pattern.h"
#include "fs/qualify/trial_io.h"
#include "fs/qualify/writers.h"

enum { ROUND_MS = 200, NOTABLE_STALL_MS = 3000 };

// A lease counts from the start of one heartbeat, and must last until the end of the next (rule
// 10).
uint64_t qualify_lease_ms(const struct trial *trial)
{
    uint64_t needed_ms = MOUNT_BEAT_MS_DEFAULT + 2 * trial->heartbeat_us_max / 1000;
    return needed_ms <= MOUNT_LEASE_MS_DEFAULT ? MOUNT_LEASE_MS_DEFAULT : 2 * needed_ms;
}

static uint64_t time_heartbeat_us(struct trial *trial, const struct subject_path *path)
{
    uint64_t begin_us = clock_now_us(CLOCK_MONOTONIC);
    trial_put(trial, path, BLOCK_BYTES, single_offset(trial->rank, 0), trial_version(trial));
    trial_io(trial, path, TRANSFER_READ, BLOCK_BYTES, single_offset(trial->rank, 1));
    return clock_now_us(CLOCK_MONOTONIC) - begin_us;
}

void qualify_latency(struct trial *trial)
{
    struct writers writers;
    uint64_t sum_us = 0, max_us = 0;
    unsigned round = 0;
    writers_start(&writers, trial, false);
    for (; board_repeats(trial, round); round++) {
        uint64_t us = time_heartbeat_us(trial, subject_disk(&trial->lun, round));
        sum_us += us;
        max_us = us > max_us ? us : max_us;
    }
    writers_stop(&writers);
    uint64_t mean_us = board_max(trial, round > 0 ? sum_us / round : 0);
    trial->heartbeat_us_max = board_max(trial, max_us);
    bool is_slow = qualify_lease_ms(trial) > MOUNT_LEASE_MS_DEFAULT;
    trial_find(trial, is_slow ? OUTCOME_WARNING : OUTCOME_PASSED,
               "a heartbeat under load takes %.1f ms, at most %.1f ms%s", (double)mean_us / 1000,
               (double)trial->heartbeat_us_max / 1000,
               is_slow ? ", which is too long for the default lease" : "");
}

// --- the watch -----------------------------------------------------------------------------------

// Each round adds a record to a ring and reads another host's whole ring, so a write that is lost
// some time after its acknowledgment shows too.
static void add_record(struct trial *trial, uint64_t first_version, uint64_t round)
{
    const struct subject_path *whole = &trial->lun.whole;
    unsigned other = trial_neighbor(trial);
    trial_put(trial, whole, BLOCK_BYTES, single_offset(trial->rank, round), first_version + round);
    if (round % 8 == 0)
        trial_io(trial, whole, TRANSFER_FLUSH, 0, 0);
    board_step(trial, 0);
    if (!trial_io(trial, whole, TRANSFER_READ, (size_t)SINGLE_BLOCKS * BLOCK_BYTES,
                  single_offset(other, 0)))
        return;
    for (uint64_t i = round < SINGLE_BLOCKS ? 0 : round - SINGLE_BLOCKS + 1; i <= round; i++) {
        if (!pattern_matches(trial->buffer + i % SINGLE_BLOCKS * BLOCK_BYTES, BLOCK_BYTES,
                             single_offset(other, i), first_version + i))
            trial_find(trial, OUTCOME_FAILED, "an acknowledged write was lost%s",
                       i <= round / 8 * 8 ? ", although a flush followed it" : "");
    }
}

// Rule 52: the LUN is reserved again only when all hosts have their keys.
static void keep_keys(struct trial *trial)
{
    bool is_unreserved = keys_maintain(trial) == -ENOLCK;
    if (board_agrees(trial, is_unreserved) && is_unreserved) {
        trial->has_lost_keys = true;
        keys_act(trial, &trial->lun.whole, RESERVATION_RESERVE, 0);
    }
}

static void note_stall(struct trial *trial, uint64_t ms)
{
    if (ms >= NOTABLE_STALL_MS)
        fprintf(stderr, "I/O continues after %llu s\n", (unsigned long long)ms / 1000);
    if (ms > trial->stall_ms_max)
        trial->stall_ms_max = ms;
}

static void verify_until_done(struct trial *trial, const struct writers *writers)
{
    uint64_t first_version = trial_version(trial),
             end_ms = trial_now_ms() + trial->options.watch_ms;
    bool is_done = false;
    for (uint64_t round = 0; !is_done && trial_pause(trial, ROUND_MS); round++) {
        uint64_t begin_ms = trial_now_ms();
        add_record(trial, first_version, round);
        if (qualify_can_fence(trial))
            keep_keys(trial);
        // One more round follows the end, because a fault may have come during this one.
        is_done = board_max(trial,
                            begin_ms >= end_ms || writers->has_lost_write ||
                                trial->seat.findings[QUALIFY_WATCH].outcome == OUTCOME_FAILED) != 0;
        if (trial->is_interrupted)
            end_ms = 0;
        note_stall(trial, trial_now_ms() - begin_ms);
    }
}

void qualify_watch(struct trial *trial)
{
    struct writers writers;
    uint64_t begin_ms = trial_now_ms();
    if (trial->options.watch_ms == 0) {
        trial_find(trial, OUTCOME_SKIPPED, "--watch was not given");
        return;
    }
    trial->has_lost_keys = false;
    trial->is_watching = true;
    writers_start(&writers, trial, true);
    if (board_step(trial, 0))
        fprintf(stderr,
                "watching for %llu s: pull a cable or fail a controller over now. Ctrl-C ends the "
                "watch\n",
                (unsigned long long)trial->options.watch_ms / 1000);
    verify_until_done(trial, &writers);
    writers_stop(&writers);
    unsigned long long seconds = (trial_now_ms() - begin_ms) / 1000;
    trial->stall_ms_max = board_max(trial, trial->stall_ms_max);
    fputs("the watch has ended; finishing\n", stderr);
    trial->is_watching = false;
    if (qualify_can_fence(trial))
        qualify_fence_each(trial, &trial->lun.whole);
    if (trial->has_lost_keys)
        trial_find(trial, OUTCOME_WARNING,
                   "the LUN lost its reservation. lunfs restores it, but until then a fenced host "
                   "can write");
    trial_find(trial, OUTCOME_PASSED, "no write was lost in %llu s%s; the longest pause was %.1f s",
               seconds, qualify_can_fence(trial) ? ", and fences still work" : "",
               (double)trial->stall_ms_max / 1000);
}
