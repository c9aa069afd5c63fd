// SPDX-License-Identifier: Apache-2.0
// A VM's status for people: running, paused, starting, migrating, stopped, saved, crashed,
// restarting or unknown. It refines the state that release 559a5fa reports, which stays as it is.
#pragma once

#include "hypervisor/manage/pacemaker/cib.h"

struct vm;

// Pacemaker is asked at most once, and only when a protected VM is off. Zeroed at first;
// release `cib` and free `monitor` after the last use.
struct vm_status_source {
    struct cib cib;
    struct xml *monitor;
    bool was_asked;
};

// `state` and `reason` are from vm_state_find. Returns a constant; an empty `reason` may get a
// phrase.
const char *vm_status_find(struct vm_status_source *source, const struct vm *vm, const char *state,
                           struct text *reason);
// Whether a VM with this status should run, and does not.
bool vm_status_is_down(const char *status);
