// SPDX-License-Identifier: Apache-2.0
// Ends a VM's run, and tells Pacemaker that it is to stay off (hypervisor/manage/ha/protection.h).
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/operations/power/memory_copy.h"

#define STOP_FOR_EVER_MS (UINT64_MAX / 2)
enum { STOP_TIMEOUT_MS = 300000 };

struct stop_wish {
    bool shuts_down;     // presses the power button and asks the guest agent
    uint64_t timeout_ms; // for that
    bool powers_off;     // at once, or if the guest has not shut down by then
    bool skips_ha;
    // Called often while the guest shuts down, and once with `is_over`. May be NULL.
    void (*watch)(void *context, uint64_t waited_ms, bool is_over);
    void *context;
};

// Waits until the VM is off. It also cancels a restart by HA.
bool stop_run(struct vm *vm, const struct stop_wish *wish, const struct remarks *remarks,
              struct text *why);
// Powers off a VM that the caller is about to start again. It must be running.
bool stop_for_restart(struct vm *vm, const struct remarks *remarks, struct text *why);
// Saves its state to the volume. From then on, signals wait as stop_request_init has it, and cancel
// the save.
bool stop_save(struct vm *vm, const struct copy_wish *wish, bool skips_ha,
               const struct remarks *remarks, struct text *why);
