// SPDX-License-Identifier: Apache-2.0
// Reverts a VM to a snapshot. It runs afterwards if it has run before, or if the snapshot has its
// memory. The caller is as hypervisor/operations/power/launch.h demands.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/vm/vm.h"

struct revert_wish {
    const char *snapshot;
    struct start_wish start; // with `is_forced`, a running VM is powered off
    bool stays_here;         // the work is not passed to the VM's host
};

// Once it has powered the VM off, signals wait as stop_request_init has it. False with one sentence
// in `why`.
bool revert_run(struct vm *vm, const struct revert_wish *wish, const struct remarks *remarks,
                struct text *why);
