// SPDX-License-Identifier: Apache-2.0
// The supervisor's state machine. It decides whether the guest runs, which commands may be carried
// out, whether another boot follows, and how the run is recorded. It is pure: events come in with
// the time, and effects go out to the shell (hypervisor/keeper/keeper_shell.h).
//
//   PREPARING ─ spawned ─► LIVE ─ an end ─► KILLED ─ exited ─► EXITED ─ collected ─► OVER
//       ▲                    └─ exited ──────────────────────────▲          │
//       └────────────────────────── the end was a reset ────────────────────┘
//
// The VM process may have been taken over by its guest, so any report is accepted in any order.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/vm/status/run_record.h"

enum keeper_phase { PHASE_PREPARING, PHASE_LIVE, PHASE_KILLED, PHASE_EXITED, PHASE_OVER };
enum keeper_guest { GUEST_STARTING, GUEST_RUNNING, GUEST_PAUSED }; // as last reported
enum keeper_pause { PAUSE_NONE, PAUSE_BY_COMMAND, PAUSE_FOR_DISK };

// What the supervisor is doing with the guest. These exclude each other.
enum keeper_activity {
    ACTIVITY_NONE,
    ACTIVITY_HOLD_VCPUS,
    ACTIVITY_HOLD_BROKEN, // a command has resumed the guest in the middle of the hold
    ACTIVITY_HOLD_DISKS,
    ACTIVITY_OUTGOING, // a live migration, a save, or a snapshot with memory
    ACTIVITY_LOADING,  // the state of an incoming migration or a restore
    ACTIVITY_INCOMING, // it is loaded, and the disks decide whether it runs here
    ACTIVITY_STANDBY,
};

// Why the VM process ends. A final end replaces a reset, and END_LEFT replaces any end.
enum keeper_end {
    END_NONE,
    END_GUEST_RESET,
    END_HOST_RESET,
    END_TRIAL_FAILED,   // the guest has not started with its pending changes
    END_GUEST_SHUTDOWN, // this and the following ones are final
    END_POWER_OFF,
    END_DIED,
    END_TERMINATED,
    END_DISK_LOST,
    END_CANNOT_BOOT,
    END_PANIC,
    END_WATCHDOG,
    END_LEFT, // the guest continues on another host, or is saved
};

// Who wants the VM stopped. Zeroed: nobody does.
struct keeper_stop {
    enum run_actor by;
    uint64_t at_ms;
    char reason[RUN_REASON_BYTES];
};

enum { ENDS_ON_WATCHDOG = 1, ENDS_ON_PANIC = 2 };

// It starts zeroed, or with the activity ACTIVITY_LOADING or ACTIVITY_STANDBY.
struct keeper_core {
    enum keeper_phase phase;
    enum keeper_guest guest;
    enum keeper_pause pause;
    enum keeper_activity activity;
    enum keeper_end end;
    bool is_trial;                // this boot tries pending changes
    uint8_t last_order;           // ORDER_PAUSE or ORDER_RESUME
    uint64_t given, obeyed;       // the numbers of such orders
    uint64_t withdraw_at_ms;      // a command's order that is not obeyed yet; 0: there is none
    enum keeper_pause fallback;   // what `pause` becomes then
    uint64_t reboots_until_ms;    // a guest that powers off before this boots again
    unsigned policy;              // ENDS_ON_*
    struct keeper_stop announced; // for the next request
    struct keeper_stop requested;
};

enum keeper_event_kind {
    // Commands, which keeper_core_admit has admitted.
    ON_PAUSE,
    ON_RESUME,
    ON_RESET,
    ON_POWERDOWN,
    ON_REBOOT, // `number`: the ms in which the guest has to power off
    ON_QUIT,
    ON_STOP_CAUSE,   // `number`: an enum run_actor; with `reason`
    ON_STOP_REQUEST, // a save
    ON_POLICY,       // `number`: ENDS_ON_*
    // The VM process.
    ON_SPAWNED, // `number` 1: it tries pending changes
    ON_RUNNING, // `number`: of the order that it has obeyed
    ON_PAUSED,  // the same
    ON_PANIC,   // `number` 1: the guest writes a crash dump
    ON_WATCHDOG,
    ON_DISK_GONE, // `number`: the VM's enum vm_loss
    ON_DISKS_BACK,
    ON_EXITED, // `number`: the engine's status. It follows the last report, and may come twice
    // The shell.
    ON_ACTIVITY,  // `number`: the next one. Fails if it cannot begin, or if a hold has not held
    ON_END,       // `number`: a final enum keeper_end
    ON_STALL,     // once a second while the main thread waits for a volume
    ON_COLLECTED, // all that belonged to the last VM process is released
};

struct keeper_event {
    enum keeper_event_kind kind;
    uint64_t number;
    const char *reason;
    uint64_t now_ms; // of a monotonic clock
};

// Answers besides 0 and negative codes, with the values that the control socket expects.
enum {
    KEEPER_AWAITS_ORDER = 1, // a pause, a resume or a hold, until `waiters` says otherwise
    KEEPER_LATER = 1 << 30,  // the command comes again when the next guest has started
};

// To be carried out in this order. Zeroed: nothing.
struct keeper_effects {
    bool kills;
    uint8_t order; // an enum order, with `order_number`
    uint64_t order_number;
    const char *event, *action; // for the clients; `action` may be NULL
    enum { WAITERS_STAY, WAITERS_SUCCEED, WAITERS_FAIL } waiters; // for KEEPER_AWAITS_ORDER
    bool has_started;      // the guest, so commands that were put off come again
    enum keeper_end ended; // ON_COLLECTED only
    int answer;            // to a command, with a sentence in `why` if it is negative
    const char *why;
};

struct keeper_effects keeper_core_step(struct keeper_core *core, const struct keeper_event *event);

// When a command may be carried out, besides while the guest is left alone.
enum {
    ADMIT_IN_HOLD = 1,
    ADMIT_IN_MOVE = 2,
    ADMIT_IN_STANDBY = 4,
    ADMIT_WITHOUT_GUEST = 8,
    ADMIT_QUERY = ADMIT_IN_HOLD | ADMIT_IN_MOVE | ADMIT_IN_STANDBY,
    ADMIT_ALWAYS = ADMIT_QUERY | ADMIT_WITHOUT_GUEST,
};
// 0, KEEPER_LATER, or a negative code with a sentence in `why`.
int keeper_core_admit(const struct keeper_core *core, unsigned admitted, const char **why);
// The "status" of query-status.
const char *keeper_core_to_text(const struct keeper_core *core);
// The "reason" of the events RESET and SHUTDOWN.
const char *keeper_end_to_text(enum keeper_end end);

// The record of a run with a final end. `reason` lives as long as the core.
struct keeper_verdict {
    enum run_end end;
    enum run_actor by;
    const char *reason;
};
struct keeper_verdict keeper_core_judge(const struct keeper_core *core, uint64_t now_ms);

static inline bool keeper_end_is_final(enum keeper_end end)
{
    return end >= END_GUEST_SHUTDOWN;
}
