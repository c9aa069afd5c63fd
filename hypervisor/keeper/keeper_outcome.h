// SPDX-License-Identifier: Apache-2.0
// What the supervisor does when the guest fails, and how it records the end of a run
// (hypervisor/vm/status/run_record.h).
#pragma once

#include "hypervisor/vm/status/run_record.h"

struct json_object;
struct keeper;

// Zeroed: none.
struct keeper_stop {
    enum run_actor by;
    uint64_t at_ns;
    char reason[RUN_REASON_BYTES];
};

struct keeper_outcome {
    bool watchdog_ends, panic_ends; // else the guest is reset, or left alone
    bool is_recorded;               // that this supervisor runs the VM
    enum run_end end;               // of a run that the supervisor has cut short, with `reason`
    const char *reason;             // NULL: it has not
    struct keeper_stop announced, requested;
    uint64_t
        reboots_until_ms; // by CLOCK_MONOTONIC: a guest that powers off before this boots again
};

// The guest runs under this supervisor, which holds the lock.
void keeper_outcome_begin(struct keeper *keeper);
// Powers the VM off for good, as a failure.
void keeper_outcome_crash(struct keeper *keeper, enum run_end end, const char *reason);
// When the last VM process has ended: records a crash or the guest's power-off as an event. Does
// not wait for the volume, whose loss may be the cause.
void keeper_outcome_post(const struct keeper *keeper);
// After the last VM process has ended.
void keeper_outcome_end(struct keeper *keeper);
// QMP: {"watchdog": "reset" or "poweroff", "panic": "none" or "shutdown"}; each is optional.
int keeper_set_action(struct keeper *keeper, struct json_object *arguments, const char **why);
// QMP: {"by": "ha" or "host", "reason": a phrase}. Says who sends the next command that stops or
// saves the VM. Otherwise that is a user's.
int keeper_set_stop_cause(struct keeper *keeper, struct json_object *arguments, const char **why);
bool keeper_is_stop_cause(struct json_object *arguments); // they are valid
// Such a command has come. It overrides a reboot.
void keeper_outcome_request_stop(struct keeper *keeper);
bool keeper_outcome_is_stopping(const struct keeper *keeper); // its sender may still be waiting
// How a VM process has ended (struct engine): a power-off for a reboot counts as a reset.
int keeper_outcome_judge(struct keeper *keeper, int status);
