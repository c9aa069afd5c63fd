// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/board.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "fs/qualify/keys.h"

enum { PULSE_MS = 1000, POLL_MS_MAX = 100 };

static uint32_t checksum_of(const struct seat_disk *seat)
{
    size_t start = offsetof(struct seat_disk, version);
    return crc32c(0, (const char *)seat + start, BLOCK_BYTES - start);
}

bool board_is_seat(const struct seat_disk *block)
{
    return memcmp(block->mark, SEAT_MARK, sizeof(block->mark)) == 0 &&
           le32_get(block->checksum) == checksum_of(block);
}

int board_publish(struct trial *trial, const struct subject_path *path)
{
    CLEANUP_FREE struct seat_disk *block = block_buffer_new(BLOCK_BYTES);
    trial->seat.pulse = le64_make(le64_get(trial->seat.pulse) + 1);
    *block = trial->seat;
    block->checksum = le32_make(checksum_of(block));
    return trial_try(trial, path, TRANSFER_WRITE, block, BLOCK_BYTES,
                     BOARD_OFFSET + (uint64_t)trial->place * BLOCK_BYTES);
}

static void adopt(struct trial_host *host, const struct seat_disk *block)
{
    host->seat = *block;
    for (unsigned i = 0; i < QUALIFY_CHECK_COUNT; i++) {
        struct finding_disk *finding = &host->seat.findings[i];
        finding->text[sizeof(finding->text) - 1] = '\0';
        if (finding->outcome > OUTCOME_FAILED)
            finding->outcome = OUTCOME_FAILED;
    }
}

uint32_t board_refresh(struct trial *trial, const struct subject_path *path)
{
    CLEANUP_FREE struct seat_disk *block = block_buffer_new(BLOCK_BYTES);
    uint32_t intact = 0;
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        struct trial_host *host = &trial->hosts[rank];
        if (subject_transfer(path, TRANSFER_READ, block, BLOCK_BYTES,
                             BOARD_OFFSET + (uint64_t)host->place * BLOCK_BYTES) != 0)
            continue;
        host->is_gone = le64_get(block->id) != le64_get(host->seat.id);
        if (host->is_gone || !board_is_seat(block))
            continue;
        intact |= 1u << rank;
        if (le64_get(block->pulse) > le64_get(host->seat.pulse))
            adopt(host, block);
    }
    return intact;
}

// Those of `hosts` that have not reached the step. Aborts if one of them never will.
static uint32_t find_behind(struct trial *trial, uint32_t hosts, uint64_t step)
{
    uint32_t behind = 0;
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        const struct trial_host *host = &trial->hosts[rank];
        if ((hosts >> rank & 1) == 0 || le64_get(host->seat.step) >= step)
            continue;
        behind |= 1u << rank;
        if (host->is_gone && !host->seat.has_left && trial->has_met)
            trial_abort(trial,
                        "the record of host %u on the LUN is gone: the other hosts have ended the "
                        "test, another program has erased it, or the LUN has lost a write",
                        rank + 1);
        else if (host->is_gone || host->seat.has_left)
            trial_abort(trial, "host %u has left the test; its own output says why", rank + 1);
    }
    return behind;
}

static void give_up(struct trial *trial, uint32_t behind, int written)
{
    for (unsigned rank = 0; rank < trial->options.host_count; rank++)
        trial->hosts[rank].is_silent = rank != trial->rank && (behind >> rank & 1) != 0;
    if (written != 0)
        trial_abort(trial, "host %u cannot write to the LUN: %s", trial->rank + 1,
                    keys_error_text(written));
    trial_abort(trial,
                "host %d has not answered for %llu s: it is down, it has lost the LUN, or the LUN "
                "does not show its writes",
                __builtin_ffs((int)behind), (unsigned long long)trial_patience_ms(trial) / 1000);
}

// The seat is written again each second, because a write may have been refused or lost.
static void wait_for(struct trial *trial, const struct subject_path *path, uint32_t hosts,
                     uint64_t step)
{
    uint64_t begin_ms = trial_now_ms(), pulse_ms = begin_ms;
    int written = 0;
    uint32_t behind;
    while ((behind = find_behind(trial, hosts, step)) != 0) {
        uint64_t waited_ms = trial_now_ms() - begin_ms;
        if (waited_ms > trial_patience_ms(trial))
            give_up(trial, behind, written);
        if (!trial_pause(trial, waited_ms / 4 < POLL_MS_MAX ? waited_ms / 4 + 1 : POLL_MS_MAX))
            return;
        if ((hosts >> trial->rank & 1) != 0 && trial_now_ms() >= pulse_ms + PULSE_MS) {
            written = board_publish(trial, path);
            if (written == -EBADE && trial->is_watching)
                keys_maintain(trial);
            pulse_ms = trial_now_ms();
        }
        board_refresh(trial, path);
    }
}

static uint32_t take_step(struct trial *trial, const struct subject_path *path, uint64_t value)
{
    uint64_t step = le64_get(trial->seat.step) + 1;
    if (!trial_continues(trial))
        return 0;
    trial->seat.values[step % SEAT_STEPS] = le64_make(value);
    trial->seat.step = le64_make(step);
    int written = board_publish(trial, path);
    uint32_t missed = find_behind(trial, board_refresh(trial, path), step);
    wait_for(trial, path, UINT32_MAX, step);
    return written == 0 ? missed : 0;
}

bool board_step(struct trial *trial, uint64_t value)
{
    take_step(trial, &trial->lun.whole, value);
    return !trial->is_aborted;
}

uint32_t board_step_over(struct trial *trial, const struct subject_path *path)
{
    return take_step(trial, path, 0);
}

void board_await(struct trial *trial, unsigned rank)
{
    wait_for(trial, &trial->lun.whole, 1u << rank, le64_get(trial->seat.step) + 1);
}

uint64_t board_value(const struct trial *trial, unsigned rank)
{
    return le64_get(trial->hosts[rank].seat.values[le64_get(trial->seat.step) % SEAT_STEPS]);
}

uint64_t board_max(struct trial *trial, uint64_t value)
{
    bool is_complete = board_step(trial, value);
    for (unsigned rank = 0; is_complete && rank < trial->options.host_count; rank++) {
        if (board_value(trial, rank) > value)
            value = board_value(trial, rank);
    }
    return value;
}

bool board_agrees(struct trial *trial, uint64_t value)
{
    bool agrees = board_step(trial, value);
    for (unsigned rank = 0; rank < trial->options.host_count; rank++)
        agrees = agrees && board_value(trial, rank) == value;
    return agrees;
}

static bool has_failed(const struct trial *trial)
{
    return trial->seat.findings[trial->check].outcome == OUTCOME_FAILED;
}

bool board_is_well(struct trial *trial)
{
    return board_max(trial, has_failed(trial)) == 0 && !trial->is_aborted;
}

bool board_repeats(struct trial *trial, unsigned round)
{
    enum { ENOUGH, MORE, FAILED };
    bool wants_more = round < trial->lun.path_count || trial_now_ms() < trial->check_end_ms;
    return board_max(trial, has_failed(trial) ? FAILED
                            : wants_more      ? MORE
                                              : ENOUGH) == MORE &&
           !trial->is_aborted;
}
