// SPDX-License-Identifier: Apache-2.0
// Takes, describes and deletes snapshots of a VM. What returns false has put one sentence into
// `why`.
#pragma once

#include "hypervisor/operations/power/memory_copy.h"

struct snapshot_note;

struct snapshot_wish {
    const char *name;
    const char *description;        // or NULL
    const struct copy_wish *memory; // NULL: of the disks alone
    bool is_state;                  // for replication: no freeze, and no place in the tree
};

struct snapshot_result {
    bool has_disks_only; // such a snapshot was made, even if the thaw has failed afterwards
    bool is_crash_consistent;
};

// Once it has the VM's state, signals wait as stop_request_init has it, so that Ctrl-C leaves no
// guest frozen.
bool snapshot_take(struct vm *vm, const struct snapshot_wish *wish, struct snapshot_result *result,
                   const struct remarks *remarks, struct text *why);
bool snapshot_describe(const struct vm *vm, const char *name, const char *description,
                       struct text *why);
bool snapshot_remove(const struct vm *vm, const char *name, struct text *why);
// Updates the tree after the work is done, which a full volume must not turn into a failure.
void snapshot_note_done(const struct vm *vm, const struct snapshot_note *note,
                        const struct remarks *remarks);
