// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/trial.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "fs/protocol/mount_options.h"

enum { CONFIRM_EVERY_MS = 1000, CONFIRMED_MS_MAX = 10000, PAUSE_STEP_MS = 100 };

uint64_t trial_now_ms(void)
{
    return clock_now_ms(CLOCK_BOOTTIME);
}

uint64_t trial_patience_ms(const struct trial *trial)
{
    uint64_t ms = trial->options.timeout_ms;
    return trial->is_watching && ms < MOUNT_STALL_TIMEOUT_MS_DEFAULT
               ? MOUNT_STALL_TIMEOUT_MS_DEFAULT
               : ms;
}

bool trial_continues(struct trial *trial)
{
    trial->progress_ms = trial_now_ms();
    if (getppid() != trial->command || (trial->is_interrupted && trial->check < QUALIFY_WATCH))
        trial_abort(trial, "interrupted");
    return !trial->is_aborted;
}

bool trial_pause(struct trial *trial, uint64_t ms)
{
    for (; ms > PAUSE_STEP_MS && trial_continues(trial); ms -= PAUSE_STEP_MS)
        poll(NULL, 0, PAUSE_STEP_MS);
    poll(NULL, 0, ms < PAUSE_STEP_MS ? (int)ms : PAUSE_STEP_MS);
    return trial_continues(trial);
}

bool trial_abort(struct trial *trial, const char *format, ...)
{
    va_list arguments;
    if (atomic_exchange(&trial->is_aborted, true))
        return false;
    va_start(arguments, format);
    vsnprintf(trial->why, sizeof(trial->why), format, arguments);
    va_end(arguments);
    return false;
}

void trial_find(struct trial *trial, enum outcome outcome, const char *format, ...)
{
    struct finding_disk *finding = &trial->seat.findings[trial->check];
    va_list arguments;
    if (trial->is_aborted || finding->outcome >= outcome)
        return;
    finding->outcome = (uint8_t)outcome;
    va_start(arguments, format);
    vsnprintf(finding->text, sizeof(finding->text), format, arguments);
    va_end(arguments);
}

const struct finding_disk *trial_finding(const struct trial *trial, enum qualify_check check,
                                         unsigned *rank)
{
    const struct finding_disk *gravest = NULL;
    for (unsigned i = 0; i == 0 || i < trial->options.host_count; i++) {
        const struct seat_disk *seat = i == trial->rank ? &trial->seat : &trial->hosts[i].seat;
        if (gravest != NULL && seat->findings[check].outcome <= gravest->outcome)
            continue;
        gravest = &seat->findings[check];
        if (rank != NULL)
            *rank = i;
    }
    return gravest;
}

static int confirm_seat(struct trial *trial, struct seat_disk *block)
{
    int result = subject_transfer(&trial->lun.whole, TRANSFER_READ, block, BLOCK_BYTES,
                                  BOARD_OFFSET + (uint64_t)trial->place * BLOCK_BYTES);
    if (result != 0 || le64_get(block->id) == le64_get(trial->seat.id))
        return result;
    trial_abort(trial, "this host's record on the LUN is gone: the other hosts have ended the "
                       "test, another program has erased it, or the LUN has lost a write");
    return -ESTALE;
}

// One thread renews a confirmation early, so that the others keep their writes in flight.
static bool must_confirm(struct trial *trial, uint64_t now_ms)
{
    uint64_t valid_ms = trial->options.timeout_ms / 2, asked_ms = trial->asked_ms;
    if (now_ms >= trial->confirmed_ms + (valid_ms < CONFIRMED_MS_MAX ? valid_ms : CONFIRMED_MS_MAX))
        return true;
    return now_ms >= asked_ms + CONFIRM_EVERY_MS &&
           atomic_compare_exchange_strong(&trial->asked_ms, &asked_ms, now_ms);
}

int trial_confirm(struct trial *trial)
{
    uint64_t now_ms = trial_now_ms();
    if (!must_confirm(trial, now_ms))
        return 0;
    CLEANUP_FREE void *start = block_buffer_new_unfilled(QUALIFY_BLANK_BYTES);
    int result = subject_transfer(&trial->lun.whole, TRANSFER_READ, start, QUALIFY_BLANK_BYTES, 0);
    if (result == 0 && !memory_is_zero(start, QUALIFY_BLANK_BYTES)) {
        trial_abort(trial, "another program has written to the LUN during the test");
        result = -ESTALE;
    }
    if (result == 0 && trial->has_met)
        result = confirm_seat(trial, start);
    if (result == 0 || result == -ESTALE)
        trial->confirmed_ms = result == 0 ? now_ms : 0;
    return result;
}

int trial_try(struct trial *trial, const struct subject_path *path, enum transfer kind,
              void *buffer, size_t length, uint64_t offset)
{
    int result = kind == TRANSFER_READ ? 0 : trial_confirm(trial);
    return result != 0 ? result : subject_transfer(path, kind, buffer, length, offset);
}
