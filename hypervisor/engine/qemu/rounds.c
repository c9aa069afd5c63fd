// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/rounds.h"

#include <sys/param.h>

#include "hypervisor/engine/qemu/control/members.h"

enum { PAGE_BYTES = 4096, DOWNTIME_MS_MAX = 2000000, ALL_PERCENT = 100 };
enum { THROTTLE_MIN = 1 }; // that QEMU accepts; it stands for none
// What is left is read a moment after QEMU has counted it, which would falsify a shorter round.
enum { ROUND_NS_MIN = 250000000 };
#define NO_BANDWIDTH_LIMIT (UINT64_C(1) << 40)

unsigned rounds_throttle_percent(struct json_object *state)
{
    uint64_t percent = json_number(state, "cpu-throttle-percentage");
    return percent > THROTTLE_MIN ? (unsigned)MIN(percent, CONVERGENCE_THROTTLE_MAX) : 0;
}

// QEMU reads the dirty log when a round is nearly over, and since version 9.2 also every 5 s. So
// only a reading that comes after most of the round's pages ends it.
bool rounds_look(struct rounds *rounds, struct json_object *state, uint64_t now_ns)
{
    struct json_object *ram = json_object_object_get(state, "ram");
    uint64_t sync_count = json_number(ram, "dirty-sync-count");
    uint64_t copied = (json_number(ram, "normal") + json_number(ram, "duplicate")) * PAGE_BYTES;
    const struct convergence_round round = {.copied_bytes = copied - rounds->copied_before_bytes,
                                            .took_ns = now_ns - rounds->begun_ns,
                                            .left_bytes = json_number(ram, "remaining"),
                                            .throttle_percent = rounds->throttle_percent};
    if (sync_count == rounds->sync_count)
        return false;
    bool is_first = rounds->sync_count == 0;
    rounds->sync_count = sync_count;
    if (is_first) {
        rounds->begun_ns = now_ns;
        return false;
    }
    if (round.took_ns < ROUND_NS_MIN || round.copied_bytes < rounds->due_bytes)
        return false;
    convergence_judge(&rounds->judge, &round);
    rounds->begun_ns = now_ns;
    rounds->copied_before_bytes = copied;
    rounds->throttle_percent = rounds_throttle_percent(state);
    rounds->due_bytes = round.left_bytes / 8 * 7;
    return true;
}

// No command sets the throttle. So QEMU's own rule is made to fire whenever the guest writes, and
// to go straight to a maximum that is the judge's value.
struct json_object *rounds_parameters(const struct rounds *rounds, uint64_t bytes_per_s)
{
    unsigned percent = MAX(rounds->judge.throttle_percent, (unsigned)THROTTLE_MIN);
    return MEMBERS(NUMBER("max-bandwidth", bytes_per_s != 0 ? bytes_per_s : NO_BANDWIDTH_LIMIT),
                   NUMBER("downtime-limit", MIN(rounds->judge.pause_ms, DOWNTIME_MS_MAX)),
                   NUMBER("throttle-trigger-threshold", percent > THROTTLE_MIN ? 1 : ALL_PERCENT),
                   NUMBER("cpu-throttle-initial", percent),
                   NUMBER("cpu-throttle-increment", CONVERGENCE_THROTTLE_MAX),
                   NUMBER("max-cpu-throttle", percent));
}
