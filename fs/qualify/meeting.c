// SPDX-License-Identifier: Apache-2.0
// A LUN has no atomic update that all targets offer. So a host takes a free seat by chance, and
// moves if it finds another host there. Only a seat that changes counts, because a dead host's
// stays.
#include "fs/qualify/meeting.h"

#include <errno.h>
#include <stdlib.h>

#include "base/block/reservation_device.h"
#include "base/memory.h"
#include "base/random.h"
#include "fs/qualify/blank.h"
#include "fs/qualify/board.h"
#include "fs/qualify/keys.h"

enum { POLL_MS = 100, ALIVE_MS = 10000, UNREGISTER_MS = 3000, SWEEP_TRIES = 3 };

struct sighting {
    uint64_t id, pulse;
    uint64_t alive_until_ms;
};

// --- joining -------------------------------------------------------------------------------------

static const struct seat_disk *seat_at(const struct trial *trial, unsigned place)
{
    return (const void *)(trial->buffer + (size_t)place * BLOCK_BYTES);
}

static bool read_board(struct trial *trial)
{
    int result = subject_transfer(subject_disk(&trial->lun, 0), TRANSFER_READ, trial->buffer,
                                  BOARD_BYTES, BOARD_OFFSET);
    return result == 0 || trial_abort(trial, "cannot read it: %s", keys_error_text(result));
}

static bool is_available(const struct trial *trial)
{
    const struct seat_disk *seat = seat_at(trial, trial->place);
    return le64_get(seat->id) == le64_get(trial->seat.id) || memory_is_zero(seat, BLOCK_BYTES);
}

static bool has_test_begun(const struct trial *trial)
{
    for (unsigned place = 0; place < BOARD_SEATS; place++) {
        const struct seat_disk *seat = seat_at(trial, place);
        if (board_is_seat(seat) && le64_get(seat->group) != 0)
            return true;
    }
    return false;
}

// Other hosts may have begun while this one searched the LUN for data.
static bool sit_down(struct trial *trial, struct random *random)
{
    unsigned first = (unsigned)random_below(random, BOARD_SEATS);
    for (unsigned i = 0; i < BOARD_SEATS && !is_available(trial); i++)
        trial->place = (first + i) % BOARD_SEATS;
    if (!is_available(trial) || (!trial->is_seated && has_test_begun(trial)))
        return trial_abort(trial, BLANK_HAS_TEST);
    trial->is_seated = true;
    int result = board_publish(trial, subject_disk(&trial->lun, 0));
    return result == 0 || trial_abort(trial, "cannot write to it: %s", keys_error_text(result));
}

// Fills trial->hosts in the order of the seats, and returns their number.
static unsigned list_hosts(struct trial *trial, struct sighting seen[BOARD_SEATS])
{
    unsigned count = 0;
    for (unsigned place = 0; place < BOARD_SEATS && count < QUALIFY_HOSTS_MAX; place++) {
        const struct seat_disk *seat = seat_at(trial, place);
        if (!board_is_seat(seat))
            continue;
        if (seen[place].id != le64_get(seat->id))
            seen[place] = (struct sighting){.id = le64_get(seat->id)};
        else if (seen[place].pulse != le64_get(seat->pulse))
            seen[place].alive_until_ms = trial_now_ms() + ALIVE_MS;
        seen[place].pulse = le64_get(seat->pulse);
        if (trial_now_ms() >= seen[place].alive_until_ms)
            continue;
        if (le32_get(seat->version) != SEAT_VERSION)
            trial_abort(trial, "another host runs a different version of the test");
        else if (seat->host_count != trial->options.host_count)
            trial_abort(trial,
                        "another host was started with --hosts %u, and this one with --hosts %u",
                        seat->host_count, trial->options.host_count);
        trial->hosts[count++] = (struct trial_host){.place = place, .seat.id = seat->id};
    }
    return count;
}

static bool find_rank(struct trial *trial, unsigned count)
{
    for (unsigned rank = 0; rank < count; rank++) {
        if (le64_get(trial->hosts[rank].seat.id) == le64_get(trial->seat.id)) {
            trial->rank = rank;
            return true;
        }
    }
    return false;
}

static bool refuse_crowd(struct trial *trial)
{
    return trial_abort(
        trial, "more than %u hosts are testing it. Give each of them --hosts with their number",
        trial->options.host_count);
}

static bool wait_for_hosts(struct trial *trial)
{
    struct sighting seen[BOARD_SEATS] = {0};
    struct random random;
    uint64_t end_ms = trial_now_ms() + trial->options.timeout_ms;
    random_init(&random, le64_get(trial->seat.id));
    trial->place = (unsigned)random_below(&random, BOARD_SEATS);
    while (read_board(trial) && sit_down(trial, &random) && trial_pause(trial, POLL_MS)) {
        unsigned count = list_hosts(trial, seen);
        if (count > trial->options.host_count)
            return refuse_crowd(trial);
        if (count == trial->options.host_count && find_rank(trial, count))
            return true;
        if (trial_now_ms() > end_ms)
            return trial_abort(trial,
                               "only %u of %u hosts appeared within %llu s. Run the same command "
                               "on each host. If you did, they have different LUNs, or the LUN "
                               "does not show one host's writes to another and is not safe",
                               count, trial->options.host_count,
                               (unsigned long long)trial->options.timeout_ms / 1000);
    }
    return false;
}

// The identifiers in sysfs are those of the last scan, and a path may have been mapped to another
// LUN since. Only the first path has been written to so far.
static bool is_seat_on_all_paths(struct trial *trial)
{
    for (unsigned i = 1; i < trial->lun.path_count; i++) {
        const struct subject_path *path = &trial->lun.paths[i];
        int result = subject_transfer(path, TRANSFER_READ, trial->buffer, BLOCK_BYTES,
                                      BOARD_OFFSET + (uint64_t)trial->place * BLOCK_BYTES);
        if (result != 0)
            return trial_abort(trial, "cannot read %s: %s", path->label, keys_error_text(result));
        if (le64_get(seat_at(trial, 0)->id) != le64_get(trial->seat.id))
            return trial_abort(trial,
                               "%s does not show what was written on another path: it leads to a "
                               "different LUN, or the LUN is not safe",
                               path->label);
    }
    return true;
}

bool meeting_join(struct trial *trial)
{
    struct seat_disk *seat = &trial->seat;
    uint64_t group = 0;
    memcpy(seat->mark, SEAT_MARK, sizeof(seat->mark));
    seat->version = le32_make(SEAT_VERSION);
    seat->host_count = (uint8_t)trial->options.host_count;
    seat->path_count = (uint8_t)trial->lun.path_count;
    seat->unusable_count = (uint8_t)trial->lun.unusable_count;
    if (!wait_for_hosts(trial) || !is_seat_on_all_paths(trial))
        return false;
    for (unsigned rank = 0; rank < trial->options.host_count; rank++)
        group += le64_get(trial->hosts[rank].seat.id);
    seat->group = le64_make(group);
    trial->has_met = board_agrees(trial, group);
    return trial->has_met || refuse_crowd(trial);
}

// --- leaving -------------------------------------------------------------------------------------

static bool has_no_keys(const struct trial *trial)
{
    struct key_census census;
    return !trial->has_reservations ||
           (keys_count(trial, &census) == 0 && census.ours == 0 &&
            (census.type == RESERVATION_TYPE_NONE || census.foreign > 0));
}

static bool have_all_left(const struct trial *trial)
{
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        const struct trial_host *host = &trial->hosts[rank];
        if (rank != trial->rank && !host->seat.has_left && !host->is_gone && !host->is_silent)
            return false;
    }
    return true;
}

static bool is_swept(const struct trial *trial)
{
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        if (!trial->hosts[rank].is_gone)
            return false;
    }
    return true;
}

static bool wait_until(struct trial *trial, bool (*holds)(const struct trial *trial), uint64_t ms)
{
    for (uint64_t end_ms = trial_now_ms() + ms;; trial_pause(trial, POLL_MS)) {
        board_refresh(trial, &trial->lun.whole);
        if (holds(trial))
            return true;
        if (trial_now_ms() >= end_ms)
            return false;
    }
}

// A host that has just been fenced needs its key once more to say that it leaves.
static int announce_leaving(struct trial *trial)
{
    const struct subject_path *whole = &trial->lun.whole;
    struct reservation_commands commands = reservation_device_commands(whole->device.fd);
    uint64_t key = le64_get(trial->seat.key);
    trial->seat.has_left = true;
    int result = board_publish(trial, whole);
    for (unsigned i = 0; i < 3 && result == -EBADE && key != 0; i++) {
        reservation_act(&commands, RESERVATION_REGISTER, key, 0);
        result = board_publish(trial, whole);
    }
    return result;
}

// Another host may still be changing its key, so one failure is not final.
static bool sweep(struct trial *trial, unsigned host_count)
{
    for (unsigned i = 0; i < SWEEP_TRIES; i++) {
        if (trial->has_reservations)
            keys_sweep(trial);
        if (blank_restore(trial, host_count) && has_no_keys(trial))
            return true;
        trial_pause(trial, POLL_MS);
    }
    return false;
}

// The key stays until all have left, so that a host which is still testing blames no LUN for it.
void meeting_leave(struct trial *trial)
{
    uint64_t timeout_ms = trial->options.timeout_ms, turn_ms = 0;
    trial->is_watching = false;
    if (!trial->has_met) {
        trial->is_clean = !trial->is_seated || blank_restore_seat(trial);
        return;
    }
    wait_until(trial, have_all_left, announce_leaving(trial) != -ESTALE ? timeout_ms : 0);
    if (le64_get(trial->seat.key) != 0)
        keys_act(trial, &trial->lun.whole, RESERVATION_UNREGISTER, 0);
    for (unsigned rank = 0; rank < trial->rank; rank++)
        turn_ms += trial->hosts[rank].seat.has_left ? timeout_ms + UNREGISTER_MS : 0;
    wait_until(trial, has_no_keys, UNREGISTER_MS);
    trial->is_clean =
        (wait_until(trial, is_swept, turn_ms) || sweep(trial, trial->options.host_count)) &&
        has_no_keys(trial);
}

void meeting_clean(struct trial *trial)
{
    uint8_t *before = trial->buffer + BOARD_BYTES;
    uint64_t timeout_ms = trial->options.timeout_ms;
    if (!read_board(trial))
        return;
    memcpy(before, trial->buffer, BOARD_BYTES);
    if (!trial_pause(trial, timeout_ms < ALIVE_MS ? timeout_ms : ALIVE_MS) || !read_board(trial))
        return;
    if (memcmp(before, trial->buffer, BOARD_BYTES) != 0)
        trial_abort(trial, "another host is testing it");
    else if (!sweep(trial, QUALIFY_HOSTS_MAX))
        trial_abort(trial, "it keeps a key or a reservation, or refuses writes. Inspect it with "
                           "sg_persist or nvme resv-report");
}
