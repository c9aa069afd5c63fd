// SPDX-License-Identifier: Apache-2.0
// How a VM changes from one directory to its copy on another volume (rule 101). No transaction
// spans two volumes, so a record on the target's volume lets any host complete the change:
//
//   VOLUME/.lunvm/transfers/ID.json    locked through ID.lock while a command works on it
//
//   source   NAME ─────────────────── .moved-TOKEN ──────────────────────── removed
//   target   .arriving-ID, filled ··· record ··· ┃ ··· NAME ··· "arrived" ··· record removed
//                                                ┗ from here on the copy is the VM
//
// So a VM is never in two places. It is in none between the two renames, and if its process dies
// there, the next search for VMs does the second. What returns false has put one sentence into
// `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/protocol/persistent_id.h"

struct json_object;
struct text;

struct vm_transfer {
    char id[PERSISTENT_ID_BYTES];
    char volume[PATH_MAX]; // of the target
    char source[PATH_MAX], stage[PATH_MAX], target[PATH_MAX];
    char moved[PATH_MAX]; // what the source becomes
    bool has_arrived;
    struct json_object *names;   // by the path in the source's description, each file's new name
    struct json_object *removed; // by path, the ID of each disk outside the source, which goes too
};

void vm_transfer_deinit(struct vm_transfer *transfer);

// A descriptor that holds the lock, or -1. Completes what an earlier command has committed.
int vm_transfer_lock(const char *volume, const char *id, struct text *why);
// Fills in all but the last two members, which are empty.
bool vm_transfer_init(struct vm_transfer *transfer, const char *volume, const char *id,
                      const char *source, const char *target, struct text *why);
bool vm_transfer_save(const struct vm_transfer *transfer, struct text *why);
// `transfer` is zeroed before, and to be released in any case.
bool vm_transfer_load(struct vm_transfer *transfer, const char *volume, const char *id,
                      struct text *why);
// The two renames, by the holder of the VM's lock in both directories. After a failure the source
// has its name again, unless that has failed too.
bool vm_transfer_commit(const struct vm_transfer *transfer, struct text *why);
// With the lock: removes the source if the copy is the VM, and otherwise with `abandons` the copy.
bool vm_transfer_settle(const char *volume, const char *id, bool abandons, struct text *why);
// The same for each record of this volume that nobody works on. Does nothing for a user.
void vm_transfers_recover(const char *volume);
// Removes the partial copies of a VM that has been deleted, from all volumes.
void vm_transfers_abandon(const char *id);
