// SPDX-License-Identifier: Apache-2.0
// The LUN tells the hosts apart, and keeps their keys as a mount expects.
#include <errno.h>

#include "base/block/reservation_device.h"
#include "fs/qualify/board.h"
#include "fs/qualify/checks.h"
#include "fs/qualify/keys.h"

static void register_unless_twin(struct trial *trial)
{
    for (unsigned rank = 0; rank < trial->rank; rank++) {
        int result = keys_act(trial, &trial->lun.whole, RESERVATION_IS_TWIN, keys_of(trial, rank));
        if (result == 0)
            trial_find(trial, OUTCOME_FAILED,
                       "the LUN takes it for host %u. Each host needs its own iSCSI initiator "
                       "name, or NVMe host ID and NQN",
                       rank + 1);
        if (result != -ENOENT) {
            keys_expect(trial, result, "comparing the hosts' keys");
            return;
        }
    }
    int result = keys_take(trial, RESERVATION_REGISTER);
    trial->rejects_fencing = result == -EOPNOTSUPP || result == RESERVATION_CANNOT_PREEMPT;
    if (keys_expect(trial, result, "registering a key"))
        trial->fence_method =
            reservation_device_fence_method(subject_disk(&trial->lun, 0)->device.fd);
}

// The LUN is not reserved yet, so that twins can still take their steps.
void qualify_identities(struct trial *trial)
{
    for (unsigned rank = 0; rank < trial->options.host_count; rank++) {
        if (rank == trial->rank)
            register_unless_twin(trial);
        trial->rejects_fencing = board_max(trial, trial->rejects_fencing) != 0;
        if (!board_is_well(trial))
            return;
    }
    keys_expect(trial,
                keys_act(trial, &trial->lun.whole, RESERVATION_FIND, keys_of(trial, trial->rank)),
                "after all hosts have registered");
    trial_find(trial, OUTCOME_PASSED, "the LUN tells the %u hosts apart",
               trial->options.host_count);
}

static void found_cluster(struct trial *trial)
{
    struct key_census census;
    if (!keys_expect(trial, keys_count(trial, &census), "listing the keys"))
        return;
    if (census.foreign > 0)
        trial_abort(trial, "another program has registered a key during the test");
    int result = keys_act(trial, &trial->lun.whole, RESERVATION_CLEAR, 0);
    if (result != RESERVATION_UNDRAINED) // the checks of fences report that
        keys_expect(trial, result, "reserving the LUN");
}

// Rule 15: the first host preempts all others, which then join.
static void found_and_join(struct trial *trial)
{
    if (trial->rank == 0) {
        found_cluster(trial);
        return;
    }
    board_await(trial, 0);
    keys_expect(trial, keys_take(trial, RESERVATION_RENEW), "registering on a reserved LUN");
}

// Rule 51. Paths may share one registration, and the host then has to join again.
static void return_paths(struct trial *trial)
{
    const struct subject *lun = &trial->lun;
    for (unsigned i = 0;
         lun->path_count > 1 && i < lun->path_count && subject_disk(lun, i) != &lun->whole; i++) {
        keys_expect(trial, keys_act(trial, &lun->paths[i], RESERVATION_UNREGISTER, 0),
                    "removing a path's key");
        int result = keys_maintain(trial);
        if (!keys_expect(trial, result == -EBADE ? 0 : result,
                         "registering a path that lacks the key") ||
            result != 0)
            keys_expect(trial, keys_take(trial, RESERVATION_RENEW), "registering again");
    }
}

// Rule 52. A host without a key cannot take the step until the last key has ended the reservation.
static void lose_and_restore(struct trial *trial)
{
    const struct subject_path *whole = &trial->lun.whole;
    struct key_census census;
    uint64_t end_ms = trial_now_ms() + trial_patience_ms(trial) / 2;
    keys_expect(trial, keys_act(trial, whole, RESERVATION_UNREGISTER, 0), "removing a key");
    while ((keys_count(trial, &census) != 0 || census.type != RESERVATION_TYPE_NONE) &&
           trial_now_ms() < end_ms && trial_pause(trial, 50))
        continue;
    if (census.type != RESERVATION_TYPE_NONE) {
        if (census.ours == 0)
            trial_find(trial, OUTCOME_FAILED, "the reservation outlasts the last key");
        keys_take(trial, RESERVATION_REGISTER);
    }
    if (!board_is_well(trial))
        return;
    int result = keys_maintain(trial);
    keys_expect(trial, result == -ENOLCK ? 0 : result, "restoring a lost key");
    if (board_is_well(trial) && trial->rank == 0)
        keys_expect(trial, keys_act(trial, whole, RESERVATION_RESERVE, 0),
                    "reserving the LUN again");
}

static bool verify(struct trial *trial, const char *when)
{
    if (!board_is_well(trial))
        return false;
    keys_expect_all(trial, when);
    keys_expect(trial, keys_act(trial, &trial->lun.whole, RESERVATION_REPAIR, 0), when);
    return board_is_well(trial);
}

void qualify_keys(struct trial *trial)
{
    found_and_join(trial);
    if (!verify(trial, "after all hosts have joined"))
        return;
    for (unsigned rank = 0; rank < trial->options.host_count && board_is_well(trial); rank++) {
        if (rank == trial->rank)
            return_paths(trial);
    }
    if (!verify(trial, "after each path was registered again"))
        return;
    lose_and_restore(trial);
    if (verify(trial, "after all keys were restored"))
        trial_find(trial, OUTCOME_PASSED,
                   "keys are registered, listed, replaced and restored on every path");
}
