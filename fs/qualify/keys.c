// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/keys.h"

#include <errno.h>
#include <string.h>

#include "base/block/reservation_device.h"
#include "fs/qualify/pattern.h"

// "QLFY". A mount's key begins with its time, which gets there in the year 2695.
#define KEY_MARK UINT64_C(0x514c4659)
enum { SERIAL_BITS = 24, TRIES = 5, RETRY_MS = 300 };

static bool is_ours(uint64_t key)
{
    return key >> 32 == KEY_MARK;
}

static uint64_t next_key(struct trial *trial)
{
    uint64_t last = le64_get(trial->seat.key);
    uint64_t serial = ((last != 0 ? last : le64_get(trial->seat.id)) >> 8) + 1;
    uint64_t key =
        reservation_key(trial->rank + 1, KEY_MARK << SERIAL_BITS | serial % (1u << SERIAL_BITS));
    trial->seat.key = le64_make(key);
    return key;
}

uint64_t keys_of(const struct trial *trial, unsigned rank)
{
    return le64_get(trial->hosts[rank].seat.key);
}

int keys_count(const struct trial *trial, struct key_census *census)
{
    struct reservation_commands commands = reservation_device_commands(trial->lun.whole.device.fd);
    struct reservation_report report;
    int result = reservation_read(&commands, &report);
    *census = (struct key_census){0};
    if (result != 0)
        return result;
    for (uint32_t i = 0; i < report.key_count; i++)
        census->ours += is_ours(report.keys[i]);
    census->foreign = report.key_count - census->ours;
    census->type = report.type;
    return 0;
}

int keys_act(struct trial *trial, const struct subject_path *path, enum reservation_action action,
             uint64_t victim)
{
    struct reservation_commands commands = reservation_device_commands(path->device.fd);
    for (unsigned tries = 1;; tries++) {
        if (action != RESERVATION_UNREGISTER &&
            (trial_confirm(trial) == -ESTALE || !trial_continues(trial)))
            return -ECANCELED;
        int result = reservation_act(&commands, action, le64_get(trial->seat.key), victim);
        if (tries == TRIES ||
            (result != -EAGAIN && result != -EIO && result != -EBUSY && result != -ENOLINK))
            return result;
        trial_pause(trial, RETRY_MS);
    }
}

int keys_take(struct trial *trial, enum reservation_action action)
{
    if (!trial_continues(trial))
        return -ECANCELED;
    next_key(trial);
    return keys_act(trial, &trial->lun.whole, action, 0);
}

int keys_maintain(struct trial *trial)
{
    const struct subject_path *whole = &trial->lun.whole;
    int result = keys_act(trial, whole, RESERVATION_REPAIR, 0);
    if (result == -ENOKEY) {
        trial->has_lost_keys = true;
        result = keys_act(trial, whole, RESERVATION_RESTORE, 0);
        if (result == 0)
            result = RESERVATION_PATH_LACKS_KEY;
    }
    if (result == RESERVATION_PATH_LACKS_KEY)
        result = keys_act(trial, whole, RESERVATION_ADD_PATHS, 0);
    if (trial->is_watching && (result == -EBADE || result == RESERVATION_UNVERIFIED)) {
        trial_find(trial, OUTCOME_FAILED,
                   "the host lost its key while the LUN stayed reserved, so a mount would have "
                   "been fenced");
        result = keys_take(trial, RESERVATION_RENEW);
    }
    return result;
}

// For a LUN on which RESERVATION_CLEAR fails, or would remove another program's key.
static void preempt_ours(const struct reservation_commands *commands, uint64_t key)
{
    struct reservation_report report;
    uint64_t paths[RESERVATION_PATHS_MAX];
    if (commands->list_paths(commands->context, paths) <= 0 ||
        reservation_read(commands, &report) != 0)
        return;
    for (uint32_t i = 0; i < report.key_count; i++) {
        if (is_ours(report.keys[i]) && report.keys[i] != key)
            commands->preempt(commands->context, paths[0], key, report.keys[i]);
    }
}

// With a new key, because the old one may remain on a path that is down.
static void remove_keys(struct trial *trial)
{
    struct reservation_commands commands = reservation_device_commands(trial->lun.whole.device.fd);
    struct key_census census;
    if (keys_count(trial, &census) != 0 || census.ours == 0)
        return;
    uint64_t key = next_key(trial);
    if (reservation_act(&commands, RESERVATION_REGISTER, key, 0) == 0 &&
        (census.foreign > 0 || reservation_act(&commands, RESERVATION_CLEAR, key, 0) != 0))
        preempt_ours(&commands, key);
    keys_act(trial, &trial->lun.whole, RESERVATION_UNREGISTER, 0);
}

// istgt keeps the reservation after its last key. One whose type has changed is left alone: tgt has
// that in freed memory, to which a CLEAR would write.
void keys_sweep(struct trial *trial)
{
    const struct subject_path *path = subject_disk(&trial->lun, 0);
    struct reservation_commands commands = reservation_device_commands(path->device.fd);
    struct key_census census;
    remove_keys(trial);
    if (keys_count(trial, &census) != 0 || census.ours + census.foreign > 0 ||
        census.type != RESERVATION_TYPE_ALL_REGISTRANTS)
        return;
    uint64_t key = next_key(trial);
    if (reservation_act(&commands, RESERVATION_REGISTER, key, 0) != 0 ||
        reservation_device_erase(path->device.fd, key) != 0)
        keys_act(trial, path, RESERVATION_UNREGISTER, 0);
}

const char *keys_error_text(int result)
{
    switch (result) {
    case -EBADE:
        return "reservation conflict";
    case -ENOKEY:
        return "the LUN has neither the key nor a reservation";
    case -ENOLCK:
        return "the LUN is not reserved";
    case -ENOENT:
        return "the LUN does not list a host's key";
    case -EAGAIN:
        return "the LUN stays busy, refuses RESERVE from a registered host, or keeps a preempted "
               "key";
    case RESERVATION_PATH_LACKS_KEY:
        return "the LUN refuses REGISTER or RESERVE on a path that was given the key";
    case RESERVATION_UNVERIFIED:
        return "the LUN does not confirm a registration";
    case RESERVATION_PATH_ASTRAY:
        return "the paths list different keys";
    case RESERVATION_CANNOT_PREEMPT:
        return "the LUN rejects PREEMPT";
    default:
        return strerror(-result);
    }
}

bool keys_expect(struct trial *trial, int result, const char *what)
{
    struct key_census census;
    if (result == -EBADE && keys_count(trial, &census) == 0 &&
        census.type == RESERVATION_TYPE_FOREIGN)
        trial_find(trial, OUTCOME_FAILED, "%s: the reservation has changed its type", what);
    else if (result != 0)
        trial_find(trial, OUTCOME_FAILED, "%s: %s", what, keys_error_text(result));
    return result == 0;
}

void keys_expect_all(struct trial *trial, const char *when)
{
    const struct subject *lun = &trial->lun;
    uint64_t offset = single_offset(trial->rank, 0);
    int result = keys_act(trial, &lun->whole, RESERVATION_CHECK, 0);
    pattern_fill(trial->buffer, BLOCK_BYTES, offset, 1);
    for (unsigned i = 0; result == 0 && i < lun->path_count; i++) {
        for (unsigned rank = 0; result == 0 && rank < trial->options.host_count; rank++)
            result = keys_act(trial, subject_disk(lun, i), RESERVATION_CHECK, keys_of(trial, rank));
        if (result == 0)
            result = trial_try(trial, &lun->paths[i], TRANSFER_WRITE, trial->buffer, BLOCK_BYTES,
                               offset);
    }
    keys_expect(trial, result, when);
}
