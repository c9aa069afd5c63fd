// SPDX-License-Identifier: Apache-2.0
// A fence stops a host that has a deep queue of writes (rule 50):
//
//   victim   writes ─────────────── refused, and keeps trying ──────── stops ─ new key
//   fencer        preempts ─ drains ─ heartbeat ─ reads ─ waits ─ step ──────────────── reads again
//
// The daemon would begin the replay at the first read, so both reads must be the same.
#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "fs/qualify/board.h"
#include "fs/qualify/checks.h"
#include "fs/qualify/keys.h"
#include "fs/qualify/pattern.h"
#include "fs/qualify/trial_io.h"
#include "fs/qualify/writers.h"

enum { RACES = 4 };

// --- the victim ----------------------------------------------------------------------------------

static void expect_refusal(struct trial *trial, const struct subject_path *path)
{
    uint64_t offset = single_offset(trial->rank, 0);
    int result = -EIO;
    pattern_fill(trial->buffer, BLOCK_BYTES, offset, trial_version(trial));
    for (unsigned i = 0; i < 3 && result != 0 && result != -EBADE && trial_continues(trial); i++)
        result = trial_try(trial, path, TRANSFER_WRITE, trial->buffer, BLOCK_BYTES, offset);
    if (result == 0)
        trial_find(trial, OUTCOME_FAILED, "%s accepted a write after the host was fenced",
                   path->label);
    else if (result != -EBADE)
        trial_find(trial, OUTCOME_WARNING,
                   "%s refuses a fenced host with '%s' instead of a reservation conflict",
                   path->label, keys_error_text(result));
}

static void expect_fenced(struct trial *trial)
{
    const struct subject *lun = &trial->lun;
    for (unsigned i = 0; trial->check != QUALIFY_WATCH && i < lun->path_count; i++)
        expect_refusal(trial, &lun->paths[i]);
    expect_refusal(trial, &lun->whole);
    if (keys_act(trial, &lun->whole, RESERVATION_CHECK, 0) != -EBADE)
        trial_find(trial, OUTCOME_FAILED,
                   "the LUN's keys and reservation do not show the host that it is fenced");
}

static void be_fenced(struct trial *trial, unsigned fencer)
{
    struct writers writers;
    writers_start(&writers, trial, false);
    board_step(trial, 0);
    if (trial->check == QUALIFY_RESET)
        keys_expect(trial, keys_act(trial, &trial->lun.whole, RESERVATION_UNREGISTER, 0),
                    "removing a key");
    board_await(trial, fencer);
    writers_stop(&writers);
    if (trial->hosts[fencer].seat.findings[trial->check].outcome != OUTCOME_FAILED)
        expect_fenced(trial);
    keys_expect(trial, keys_take(trial, RESERVATION_RENEW), "registering after a fence");
    board_step(trial, 0);
}

// --- the fencer ----------------------------------------------------------------------------------

// The sequence of fs/cluster/fencing/fence_reservation.c, up to its heartbeat.
static int shut_out(struct trial *trial, const struct subject_path *path, uint64_t victim_key)
{
    int result = keys_act(trial, path, RESERVATION_SHUT_OUT, victim_key);
    if (result != -ENOENT && result != -EOPNOTSUPP)
        return result;
    result = keys_act(trial, path, RESERVATION_DRAIN, victim_key);
    if (result != -EOPNOTSUPP && result != -EIO)
        return result;
    trial_find(trial, OUTCOME_WARNING,
               "%s rejects a reset, so a fence waits for the command timeout", path->label);
    trial_pause(trial, trial->lun.timeouts.command_ms);
    return 0;
}

static void await_key_gone(struct trial *trial, uint64_t key)
{
    uint64_t end_ms = trial_now_ms() + trial_patience_ms(trial) / 2;
    while (keys_act(trial, &trial->lun.whole, RESERVATION_FIND, key) == 0 &&
           trial_now_ms() < end_ms)
        trial_pause(trial, 1);
}

static uint32_t read_checksum(struct trial *trial, unsigned rank)
{
    trial_io(trial, &trial->lun.whole, TRANSFER_READ, BULK_BYTES, region_offset(rank));
    return crc32c(0, trial->buffer, BULK_BYTES);
}

static uint64_t fence(struct trial *trial, const struct subject_path *path)
{
    unsigned victim = trial_neighbor(trial);
    board_step(trial, 0);
    if (trial->check == QUALIFY_RESET)
        await_key_gone(trial, keys_of(trial, victim));
    uint64_t begin_ms = trial_now_ms();
    keys_expect(trial, shut_out(trial, path, keys_of(trial, victim)), "fencing another host");
    if (!trial_put(trial, &trial->lun.whole, BLOCK_BYTES, single_offset(trial->rank, 0),
                   trial_version(trial)))
        keys_take(trial, RESERVATION_RENEW); // so that the others learn of the failure
    uint64_t fence_ms = trial_now_ms() - begin_ms;
    uint32_t checksum = read_checksum(trial, victim);
    keys_expect(trial, keys_act(trial, path, RESERVATION_CHECK, 0), "after fencing another host");
    trial_pause(trial, trial->settle_ms);
    board_step(trial, 0);
    if (read_checksum(trial, victim) != checksum && trial_confirm(trial) != -ESTALE)
        trial_find(trial, OUTCOME_FAILED,
                   "a write of host %u landed after its fence over %s was complete", victim + 1,
                   path->label);
    return fence_ms;
}

// A fence must cost the other hosts no write.
static void stand_by(struct trial *trial)
{
    struct writers writers;
    writers_start(&writers, trial, true);
    board_step(trial, 0);
    board_step(trial, 0);
    writers_stop(&writers);
}

// --- the checks ----------------------------------------------------------------------------------

uint64_t qualify_fence_each(struct trial *trial, const struct subject_path *path)
{
    unsigned count = trial->options.host_count;
    uint64_t fence_ms = 0;
    for (unsigned fencer = 0; fencer < count && board_is_well(trial); fencer++) {
        if (trial->rank == fencer)
            fence_ms = fence(trial, path);
        else if (trial->rank == (fencer + 1) % count)
            be_fenced(trial, fencer);
        else
            stand_by(trial);
        if (board_is_well(trial) && trial->check != QUALIFY_WATCH)
            keys_expect_all(trial, "after a fenced host has rejoined");
    }
    return fence_ms;
}

// The daemon fences over the idlest path that takes a RESERVE, which is often one in standby.
static const struct subject_path *choose_standby(struct trial *trial, unsigned index)
{
    const struct subject *lun = &trial->lun;
    bool can_fence = index < lun->standby_count &&
                     keys_act(trial, &lun->standbys[index], RESERVATION_RESERVE, 0) == 0;
    return can_fence ? &lun->standbys[index] : &lun->whole;
}

void qualify_fence(struct trial *trial)
{
    uint64_t max_ms = 0, standbys = board_max(trial, trial->lun.standby_count);
    unsigned round = 0;
    bool has_used_standby = false;
    for (; round < standbys || board_repeats(trial, round - (unsigned)standbys); round++) {
        const struct subject_path *path =
            round < standbys ? choose_standby(trial, round) : subject_disk(&trial->lun, round);
        uint64_t ms = qualify_fence_each(trial, path);
        max_ms = ms > max_ms ? ms : max_ms;
        has_used_standby |= round < standbys && path != &trial->lun.whole;
    }
    max_ms = board_max(trial, max_ms);
    has_used_standby = board_max(trial, has_used_standby) != 0;
    trial_find(trial, OUTCOME_PASSED,
               "no late write in %u fences at queue depth %d%s; the longest took %llu ms",
               round * trial->options.host_count, WRITER_COUNT,
               has_used_standby ? ", also over standby paths" : "", (unsigned long long)max_ms);
}

// Each host resets the LUN in turn while all of them write.
static void reset_under_load(struct trial *trial, const struct subject_path *path)
{
    struct writers writers;
    writers_start(&writers, trial, true);
    for (unsigned rank = 0; board_is_well(trial) && rank < trial->options.host_count; rank++) {
        if (rank == trial->rank) // the fences that follow judge the answer
            keys_act(trial, path, RESERVATION_DRAIN, 0);
    }
    writers_stop(&writers);
    keys_expect_all(trial, "after a reset");
}

// In these fences the victim's key is gone already, so only the reset can end its writes.
void qualify_reset(struct trial *trial)
{
    if (board_max(trial, trial->lun.is_nvme) != 0) {
        trial_find(trial, OUTCOME_SKIPPED, "lunfs sends no resets to NVMe");
        return;
    }
    // Where fences avoid the reset, each one costs the other hosts a command timeout.
    bool is_costly = board_max(trial, strstr(trial->fence_method, "RESET") == NULL) != 0;
    reset_under_load(trial, &trial->lun.whole);
    for (unsigned round = 0; board_repeats(trial, round) && (round == 0 || !is_costly); round++)
        qualify_fence_each(trial, subject_disk(&trial->lun, round));
    trial_find(trial, OUTCOME_PASSED,
               "a reset ends pending writes, and keeps keys and acknowledged data%s",
               is_costly ? " (one path of each host)" : "");
}

// Rule 26. The first two hosts compete.
static void race_once(struct trial *trial, const struct subject_path *path)
{
    uint64_t rival_key = keys_of(trial, trial->rank == 0);
    bool has_won = false;
    board_step(trial, 0);
    if (trial->rank < 2) {
        has_won = shut_out(trial, path, rival_key) == 0;
        if (keys_act(trial, &trial->lun.whole, RESERVATION_CHECK, 0) != 0)
            keys_expect(trial, keys_take(trial, RESERVATION_RENEW), "registering after a fence");
    }
    board_step(trial, has_won);
    if (board_value(trial, 0) == board_value(trial, 1))
        trial_find(trial, OUTCOME_FAILED, "of two hosts that fenced each other, %s succeeded",
                   board_value(trial, 0) != 0 ? "both" : "neither");
    keys_expect_all(trial, "after two hosts fenced each other");
}

void qualify_race(struct trial *trial)
{
    unsigned round = 0;
    for (; board_repeats(trial, round / RACES); round++)
        race_once(trial, subject_disk(&trial->lun, round / RACES + round * trial->rank));
    trial_find(trial, OUTCOME_PASSED,
               "two hosts fenced each other %u times, and always exactly one won", round);
}
