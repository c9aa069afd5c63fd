// SPDX-License-Identifier: Apache-2.0
#include "fs/qualify/checks.h"

#include <stdio.h>

#include "fs/qualify/board.h"

static const struct {
    const char *name;
    void (*run)(struct trial *trial);
    unsigned percent; // of the duration; 0: it takes what one round for each path takes
    bool needs_keys;
    bool is_basic; // if it fails, the hosts cannot trust their own steps
} checks[QUALIFY_CHECK_COUNT] = {
    [QUALIFY_LUN] = {"lun", qualify_lun, .is_basic = true},
    [QUALIFY_VISIBILITY] = {"visibility", qualify_visibility, 5, .is_basic = true},
    [QUALIFY_ORDERING] = {"ordering", qualify_ordering, 5, .is_basic = true},
    [QUALIFY_SECTORS] = {"sectors", qualify_sectors, .percent = 10},
    [QUALIFY_CAPACITY] = {"capacity", qualify_capacity, .percent = 0},
    [QUALIFY_FLUSH] = {"flush", qualify_flush, .percent = 2},
    [QUALIFY_ZEROES] = {"zeroes", qualify_zeroes, .percent = 3},
    [QUALIFY_DISCARD] = {"discard", qualify_discard, .percent = 5},
    [QUALIFY_LATENCY] = {"latency", qualify_latency, .percent = 10},
    [QUALIFY_IDENTITIES] = {"identities", qualify_identities, .needs_keys = true},
    [QUALIFY_KEYS] = {"keys", qualify_keys, .needs_keys = true},
    [QUALIFY_FENCE] = {"fence", qualify_fence, 30, .needs_keys = true},
    [QUALIFY_RESET] = {"reset", qualify_reset, .needs_keys = true},
    [QUALIFY_RACE] = {"race", qualify_race, .needs_keys = true},
    [QUALIFY_WATCH] = {"watch", qualify_watch, .percent = 0},
};

const char *qualify_check_name(enum qualify_check check)
{
    return checks[check].name;
}

// The name of an earlier check of that kind which has failed, or NULL.
static const char *find_failed(const struct trial *trial, bool of_keys)
{
    for (enum qualify_check i = 0; i < trial->check; i++) {
        if ((of_keys ? checks[i].needs_keys : checks[i].is_basic) &&
            trial_finding(trial, i, NULL)->outcome == OUTCOME_FAILED)
            return checks[i].name;
    }
    return NULL;
}

bool qualify_can_fence(const struct trial *trial)
{
    return trial->has_reservations && find_failed(trial, true) == NULL;
}

static void run_one(struct trial *trial)
{
    bool needs_keys = checks[trial->check].needs_keys;
    const char *failed = find_failed(trial, false);
    if (failed == NULL && needs_keys)
        failed = find_failed(trial, true);
    trial->check_end_ms =
        trial_now_ms() + trial->options.duration_ms * checks[trial->check].percent / 100;
    if (failed != NULL)
        trial_find(trial, OUTCOME_SKIPPED, "the check '%s' has failed", failed);
    else if (needs_keys && !trial->has_reservations)
        trial_find(trial, OUTCOME_SKIPPED, "the LUN has no persistent reservations");
    else
        checks[trial->check].run(trial);
}

void qualify_run_checks(struct trial *trial)
{
    enum { SETTLE_MS_MIN = 200, SETTLE_MS_MAX = 30000 };
    uint64_t settle_ms = trial->options.duration_ms / 60;
    if (settle_ms > SETTLE_MS_MAX)
        settle_ms = SETTLE_MS_MAX;
    if (settle_ms > trial->options.timeout_ms / 4)
        settle_ms = trial->options.timeout_ms / 4;
    trial->settle_ms = board_max(trial, settle_ms > SETTLE_MS_MIN ? settle_ms : SETTLE_MS_MIN);
    trial->options.watch_ms = board_max(trial, trial->options.watch_ms);
    for (; trial->check < QUALIFY_CHECK_COUNT; trial->check++) {
        if (trial->check != QUALIFY_WATCH)
            fprintf(stderr, "check %u of %u: %s\n", trial->check + 1, QUALIFY_WATCH,
                    checks[trial->check].name);
        run_one(trial);
        if (!board_step(trial, 0))
            return;
    }
}
