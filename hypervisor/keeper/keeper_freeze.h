// SPDX-License-Identifier: Apache-2.0
// The supervisor freezes and thaws the guest's file systems, so the thaw does not depend on the
// command that wanted the freeze (rule 114). It owes the thaw before it asks for the freeze.
//
//   idle ─ fs-freeze ─► probing ─► freezing ─► frozen ─ fs-thaw, the client goes, ─► thawing ─►
//   idle
//                                     │                 or 60 s pass                  ▲  │ fails
//                                     └─ fails, or the client has gone ───────────────┴──┘ again
//
// A freeze with `keep` lasts until fs-thaw once its client has been answered. A migration, save or
// snapshot with memory waits for a freeze and for the first attempt to thaw, and carries the rest.
//
// All of this runs in the control thread's loop (keeper_shell.h), so no thaw waits for a volume.
#pragma once

#include "hypervisor/link/agent_line.h"

struct keeper;
struct manifest;

enum freeze_stage {
    FREEZE_IDLE,
    FREEZE_PROBING,
    FREEZE_FREEZING,
    FREEZE_FROZEN, // for `client`
    FREEZE_THAWING,
    FREEZE_CHECKING, // whether the guest is frozen at all
};

struct keeper_freeze {
    // The main thread reads the atomic members for the status.
    _Atomic enum freeze_stage stage;
    _Atomic bool is_owed;     // the guest may be frozen, and must be thawed
    _Atomic bool is_overdue;  // an attempt at that has failed
    _Atomic bool is_kept;     // it is frozen until fs-thaw
    _Atomic unsigned busy_s;  // since it was last idle
    _Atomic uint64_t client;  // that has asked for the freeze that is under way; 0: it has gone
    _Atomic bool lacks_agent; // the guest is known not to have its port open
    bool is_to_keep;          // that freeze
    int count;                // of the file systems that it has frozen
    unsigned seconds;         // in this stage
    unsigned paused_s;        // for which the guest has been paused, since the freeze was last idle
    unsigned doubts;          // checks that are left after a failover
    char failure[500];        // of the last thaw
    struct agent_line agent;
    struct event *ticks; // once a second, while there is something to do
};

// Handlers of control_socket_config, for a thread that is in that loop. Both answer with
// "count", of the file systems.
// {"keep": true}. Without that, the answer is "frozen_before" if the guest was.
int keeper_freeze_begin(struct keeper *keeper, struct json_object *arguments, const char **why);
// {"own": true}: only this client's freeze, and it fails unless that has held until now.
int keeper_freeze_thaw(struct keeper *keeper, struct json_object *arguments, const char **why);

// Whether a copy of the guest's memory must wait; control_socket_resume follows.
bool keeper_freeze_is_busy(const struct keeper_freeze *freeze);
// The same for a pause, which would silence the agent. That waits for a few seconds at most.
bool keeper_freeze_delays_pause(const struct keeper_freeze *freeze);
// Whether a thaw is owed that no command is waiting to ask for.
bool keeper_freeze_is_pending(const struct keeper_freeze *freeze);
void keeper_freeze_describe(const struct keeper *keeper, struct manifest *manifest);

void keeper_freeze_begin_life(struct keeper *keeper);
void keeper_freeze_end_life(struct keeper *keeper);
void keeper_freeze_hear_leave(void *keeper, uint64_t client); // for control_socket_config
