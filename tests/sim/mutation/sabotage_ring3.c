// SPDX-License-Identifier: Apache-2.0
// sabotage-ring3: breaks one rule after the other in ring 3 (sabotage_hunt.h): those that take more
// than one part to show, and, through files, some that the inner rings find as well. Then each
// checker has to find a switch of its own.
#include <limits.h>
#include <string.h>

#include "tests/sim/cluster/ring3.h"
#include "tests/sim/mutation/sabotage_hunt.h"

static bool run_with(struct ring3_options options, void **context, char failure[HUNT_FAILURE_BYTES])
{
    if (*context == NULL)
        *context = ring3_scheduler_new();
    options.scheduler = *context;
    struct ring3_result result;
    ring3_run(&options, &result);
    if (result.is_failed)
        *context = NULL; // its coroutines are left in it
    memcpy(failure, result.failure, sizeof(result.failure));
    return result.is_failed;
}

static bool run(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct ring3_options options = {
        .seed = seed, .fault_count = UINT_MAX, .faults = RING3_FAULTS_ALL};
    return run_with(options, context, failure);
}

// On a LUN that has reservations, with what they are for: I/O that comes late, and who comes back.
static bool run_reserved(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    const uint64_t one = 1;
    struct ring3_options options = {
        .seed = seed,
        .fault_count = UINT_MAX,
        .faults = one << RING3_FAULT_late | one << RING3_FAULT_standstill |
                  one << RING3_FAULT_worker | one << RING3_FAULT_restart,
        .has_reservations = true,
    };
    return run_with(options, context, failure);
}
// Histories in which LUNs leave the volume, and those in which whoever leads that dies in the
// middle, or somebody mounts late (tests/sim/cluster/ring3_move.c).
static bool run_moving(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    return run(8 * seed + 5, context, failure);
}

static bool run_striking(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    return run(256 * seed + 133, context, failure);
}

static bool run_dawdling(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    return run(32 * seed + 13, context, failure);
}

// Histories in which nodes count for quotas (tests/sim/cluster/workload/ring3_recount.c).
static bool run_counting(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    return run(6 * seed + 1, context, failure);
}

static bool run_removing(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct ring3_options options = {.seed = seed,
                                    .fault_count = 1,
                                    .faults = UINT64_C(1) << RING3_FAULT_pause,
                                    .has_removal = true,
                                    .is_short = true};
    return run_with(options, context, failure);
}

static bool run_outages(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    const uint64_t one = 1;
    struct ring3_options options = {.seed = seed,
                                    .fault_count = UINT_MAX,
                                    .faults =
                                        one << RING3_FAULT_outage | one << RING3_FAULT_cutoff};
    return run_with(options, context, failure);
}

static bool run_drill(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct ring3_options options = {
        .seed = seed, .has_drills = true, .is_short = true, .is_lean = true};
    return run_with(options, context, failure);
}

// A guest that moves outlives workers.
static bool run_guest(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct ring3_options options = {.seed = seed,
                                    .fault_count = UINT_MAX,
                                    .faults = UINT64_C(1) << RING3_FAULT_worker,
                                    .has_guest = true,
                                    .is_short = true,
                                    .is_lean = true};
    return run_with(options, context, failure);
}

// A VM with a standby outlives workers and hosts.
static bool run_tolerant(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    const uint64_t one = 1;
    struct ring3_options options = {.seed = seed,
                                    .fault_count = 6,
                                    .faults =
                                        one << RING3_FAULT_worker | one << RING3_FAULT_restart,
                                    .has_tolerant = true,
                                    .is_short = true,
                                    .is_lean = true};
    return run_with(options, context, failure);
}

// Open files outlive workers.
static bool run_open_files(uint64_t seed, void **context, char failure[HUNT_FAILURE_BYTES])
{
    struct ring3_options options = {.seed = seed,
                                    .fault_count = 6,
                                    .faults = UINT64_C(1) << RING3_FAULT_worker,
                                    .has_open_files = true,
                                    .is_short = true,
                                    .is_lean = true};
    return run_with(options, context, failure);
}

_Static_assert(sizeof(((struct ring3_result *)0)->failure) <= HUNT_FAILURE_BYTES, "failure");

// Each checker of ring3_check*.c, with a switch that it must find by itself.
static const struct {
    const char *name, *sentence, *subject;
} checkers[] = {
    {"membership_skip_fence", "takes it for fenced", "whole nodes: writes of the fenced"},
    {"dlm_no_end_of_holders", "that exclude each other", "whole nodes: rights"},
    {"mode_pr_beside_cw", "that exclude each other", "whole nodes: writers beside readers"},
    {"journal_skip_retire", "is live in the journals of", "whole nodes: one journal a block"},
    {"journal_replay_once", "a replay that was cut off", "whole nodes: replays repeated"},
    {"quota_refuse_alone", "quotas: EDQUOT for", "whole nodes: limits"},
    {"dlm_forget_dead_ranges", "of it, through life", "whole nodes: byte ranges"},
};

int main(int argc, char **argv)
{
    static const char *const prefixes[] = {"cluster_",
                                           "freeze_",
                                           "quota_share_lost",
                                           "quota_refuse_alone",
                                           "recovery_",
                                           "volume_",
                                           "discards_",
                                           "takeover_",
                                           "dlm_forget_dead_master",
                                           "dlm_no_end_of_holders",
                                           "dlm_grant_before_recovered",
                                           "dlm_no_relay",
                                           "dlm_drop_redrive",
                                           "dlm_refuse_stale_epoch",
                                           "dlm_accept_moved",
                                           "dlm_use_early_frames",
                                           "membership_skip_fence",
                                           "journal_skip_retire",
                                           "protect_skip_drain",
                                           "times_keep_noted",
                                           "append_at_known_end",
                                           "chmod_skip_list",
                                           "seek_skip_flush",
                                           NULL};
    static const struct hunt hunt = {
        .subject = "whole nodes", .prefixes = prefixes, .seconds_max = 600, .run = run};
    static const char *const reservations[] = {"reservation_", NULL};
    static const struct hunt reserved = {.subject = "whole nodes: reservations",
                                         .prefixes = reservations,
                                         .seconds_max = 600,
                                         .run = run_reserved};
    static const char *const moves[] = {"lun_copy_", "lun_move_forgets_dead",
                                        "lun_move_thaws_early", NULL};
    static const struct hunt moving = {.subject = "whole nodes: LUNs that leave",
                                       .prefixes = moves,
                                       .seconds_max = 600,
                                       .run = run_moving};
    static const char *const strikes[] = {"lun_move_unrecovered", NULL};
    static const struct hunt striking = {.subject =
                                             "whole nodes: a LUN leaves, and its leader dies",
                                         .prefixes = strikes,
                                         .seconds_max = 600,
                                         .run = run_striking};
    static const char *const joiners[] = {"lun_move_joiner_replays", NULL};
    static const struct hunt dawdling = {.subject =
                                             "whole nodes: a LUN leaves before a joiner beats",
                                         .prefixes = joiners,
                                         .seconds_max = 600,
                                         .run = run_dawdling};
    static const char *const rooms[] = {"lun_room_", NULL};
    static const struct hunt removing = {.subject =
                                             "whole nodes: a LUN leaves for room on the others",
                                         .prefixes = rooms,
                                         .seconds_max = 600,
                                         .run = run_removing};
    static const char *const hand_overs[] = {"hand_over_", "disk_any_generation", NULL};
    static const struct hunt guest = {.subject = "whole nodes: a guest moves",
                                      .prefixes = hand_overs,
                                      .seconds_max = 600,
                                      .run = run_guest,
                                      .sentence = "the guest"};
    static const char *const standbys[] = {"standby_", NULL};
    static const struct hunt tolerant = {.subject = "whole nodes: a VM with a standby",
                                         .prefixes = standbys,
                                         .seconds_max = 600,
                                         .run = run_tolerant,
                                         .sentence = "the VM"};
    static const char *const stalls[] = {"stall_", NULL};
    static const struct hunt outages = {.subject = "whole nodes: outages of the LUN",
                                        .prefixes = stalls,
                                        .seconds_max = 600,
                                        .run = run_outages};
    static const char *const drilled[] = {"sync_skips_", "superblock_", "landing_", NULL};
    static const struct hunt drills = {.subject = "whole nodes: drills",
                                       .prefixes = drilled,
                                       .seconds_max = 600,
                                       .run = run_drill,
                                       .sentence = "drill: "};
    static const char *const resumes[] = {"resume_", NULL};
    static const struct hunt open_files = {.subject = "whole nodes: rejoining with open files",
                                           .prefixes = resumes,
                                           .seconds_max = 600,
                                           .run = run_open_files,
                                           .sentence = "the descriptor"};
    static const char *const watches[] = {"watch_outlives_recovery", NULL};
    static const struct hunt counting = {.subject = "whole nodes: counts for quotas",
                                         .prefixes = watches,
                                         .seconds_max = 600,
                                         .run = run_counting};
    int status = hunt_main(&hunt, argc, argv);
    status |= hunt_main(&counting, argc, argv);
    status |= hunt_main(&open_files, argc, argv);
    status |= hunt_main(&outages, argc, argv);
    status |= hunt_main(&drills, argc, argv);
    status |= hunt_main(&guest, argc, argv);
    status |= hunt_main(&tolerant, argc, argv);
    status |= hunt_main(&reserved, argc, argv);
    status |= hunt_main(&moving, argc, argv);
    status |= hunt_main(&removing, argc, argv);
    status |= hunt_main(&striking, argc, argv);
    status |= hunt_main(&dawdling, argc, argv);
    for (unsigned i = 0; i < sizeof(checkers) / sizeof(checkers[0]); i++) {
        const char *const one[] = {checkers[i].name, NULL};
        const struct hunt proof = {.subject = checkers[i].subject,
                                   .prefixes = one,
                                   .seconds_max = 600,
                                   .run = run,
                                   .sentence = checkers[i].sentence};
        status |= hunt_main(&proof, argc, argv);
    }
    return status;
}
