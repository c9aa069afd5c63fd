// SPDX-License-Identifier: Apache-2.0
// The supervisor of a VM that has a standby (docs/internals/fault-tolerance.md). A mover sends the
// checkpoints. When that ends, the guest's output stays held until the disks have decided:
//
//   off ─ ft-start ─► copying ─► ready ─ the link is lost ─► deciding ─┬─ renewed ─► off
//                        └─ fails ─► off                               └─ lost ────► the VM ends
//                        here
//
// It has no policy: whoever wants another standby sends ft-start again.
#pragma once

#include "hypervisor/link/moving/departure.h"
#include "hypervisor/link/moving/hand_over.h"
#include "hypervisor/link/reach.h"

struct keeper;

enum { KEEPER_PRIMARY_READY = 700, KEEPER_PRIMARY_OFF }; // what ft-start and ft-stop wait for

struct keeper_primary {
    enum primary_state { PRIMARY_OFF, PRIMARY_COPYING, PRIMARY_READY, PRIMARY_DECIDING } state;
    int64_t since_s;             // Unix time
    struct departure *departure; // shared with the mover; NULL while it is off
    pid_t mover;                 // 0: it has ended
    struct hand_over renewal;    // beyond the generations that the standby knows
    struct reach reach;
    uint64_t cut_off_ms; // how long it waits for a majority
    bool has_yielded;    // to this standby, which was logged
    struct event *timer;
    uint64_t reported_repairs;
    uint64_t progress, waits_since_ms; // of the mover, as last seen; for that, or for a majority
    const char *cancelled;             // why the mover was killed; NULL: it was not
    int cancel_code;
    bool fails_over; // the standby is to take over, and needs the ownership of every disk for that
    char awaited[NODE_TEXT_BYTES]; // the host of a lost standby that may catch up,
    uint64_t awaited_until_ms;     // of CLOCK_MONOTONIC
    unsigned loss_count;
    char last_loss[400];
};

// Commands, as handlers of control_socket_config (docs/reference/control-protocol.md).
int keeper_primary_start(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_primary_stop(struct keeper *keeper, struct json_object **result, const char **why);
int keeper_primary_fail_over(struct keeper *keeper, struct json_object **result, const char **why);
struct json_object *keeper_primary_describe(const struct keeper *keeper); // query-ft; the caller's

void keeper_primary_hear_child(struct keeper *keeper);   // SIGCHLD
void keeper_primary_hear_trouble(struct keeper *keeper); // REPORT_DISK_GONE
// After a life. Leaves the VM to the standby if the life has crashed. Before another life, waits
// until the disks have decided.
void keeper_primary_end(struct keeper *keeper);
