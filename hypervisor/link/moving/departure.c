// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/departure.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"

bool departure_parse_busy(const char *text, enum departure_busy *busy)
{
    static const char *const names[] = {[DEPARTURE_CANCEL] = "cancel",
                                        [DEPARTURE_FORCE] = "force",
                                        [DEPARTURE_THROUGH_LUN] = "lun"};
    for (*busy = DEPARTURE_CANCEL; *busy <= DEPARTURE_THROUGH_LUN; ++*busy) {
        if (strcmp(text, names[*busy]) == 0)
            return true;
    }
    return false;
}

// A file keeps every round, and must not outgrow the memory by much.
struct convergence departure_judge(const struct departure_wish *wish)
{
    bool is_to_file = wish->kind == DEPARTURE_SAVES || wish->kind == DEPARTURE_SNAPSHOTS;
    return convergence_begin(wish->downtime_ms, is_to_file ? 2 * wish->memory_bytes : 0);
}

void departure_fail_busy(const struct convergence *convergence, struct text *why)
{
    double pause_s = (double)convergence->left_bytes / (double)(convergence->bytes_per_s + 1);
    text_fail(why, CODE_TOO_BUSY,
              "the guest writes to its memory faster than it can be copied, and would be paused "
              "for about %.1f s; raise --downtime, or use --if-busy force",
              pause_s);
}

void departure_renewed_generations(const struct departure_wish *wish,
                                   uint64_t generations[MACHINE_DISKS_MAX])
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
        generations[i] = wish->generations[i] != 0 ? wish->generations[i] + 1 : 0;
}
