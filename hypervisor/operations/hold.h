// SPDX-License-Identifier: Apache-2.0
// Keeps a VM's disks still for a moment (hypervisor/keeper/keeper_hold.h). What returns false has
// put one sentence into `why`.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/protocol/persistent_id.h"

struct json_object;
struct snapshot_order;
struct text;
struct vm;

struct hold {
    bool is_of_disks;
    uint64_t more_s;                 // than the usual limit
    char token[PERSISTENT_ID_BYTES]; // set by hold_begin
};

// Of a running VM. Waits for the hold of another command.
bool hold_begin(struct hold *hold, const struct vm *vm, struct text *why);
// `volume` commits the VM's transfer there; with NULL the hold only ends. False also if it has not
// lasted.
bool hold_end(const struct hold *hold, const struct vm *vm, const char *volume, struct text *why);
bool hold_call(const struct vm *vm, const char *command, struct json_object *arguments,
               struct text *why);
// Before long work: the supervisor answers, and is not too old for commands.
bool hold_check_supervisor(const struct vm *vm, struct text *why);

// snapshot_order_run, with disks on several volumes as of one moment.
bool hold_run_snapshot(const struct vm *vm, const struct snapshot_order *order, struct text *why);
