// SPDX-License-Identifier: Apache-2.0
// A command has the guest's writes held for a moment: for a snapshot of disks on several volumes,
// or for the last step of a move. The supervisor ends a hold by itself, so the guest continues
// whatever becomes of the command (rule 102).
//
//   hold {token}              the vCPUs stop
//   hold {token, disks}       no disk is served instead; the guest runs, and its requests wait
//   release {token}           fails if the hold has not lasted until now
//   relocate {token, volume}  commits the VM's transfer to that volume, and releases
//   rename {target, id}       needs no hold
//
// A hold lasts for 10 s, and for `more_seconds` if that is given.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "fs/protocol/persistent_id.h"

struct json_object;
struct keeper;

struct keeper_hold {
    struct event *limit; // NULL: there is no hold
    char token[PERSISTENT_ID_BYTES];
    unsigned suspended_count; // of the disks
    bool has_pouch;
    int pouch[2]; // see keeper_hold_lend_lock
};

// Inside the control thread's loop, so the pause cannot be reported before its client waits.
int keeper_hold_begin(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_hold_release(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_relocate(struct keeper *keeper, struct json_object *arguments, const char **why);
int keeper_rename(struct keeper *keeper, struct json_object *arguments, const char **why);

// When the VM process has ended.
void keeper_hold_end(struct keeper *keeper);
// The descriptor by which the VM process holds the VM's lock too. It is a socket with the lock's
// descriptor waiting in it, which the supervisor can exchange, so that a VM that has moved does not
// keep its old volume mounted.
int keeper_hold_lend_lock(struct keeper *keeper);
// After the VM's lock has got another descriptor.
void keeper_hold_renew_lock(const struct keeper *keeper);
