// SPDX-License-Identifier: Apache-2.0
// The one list of what keeps this host from running a VM. A start and an incoming migration pass
// it, and so do the forecasts from which admission control and the restart plan are made. No check
// takes or changes anything.
#pragma once

#include "hypervisor/vm/vm.h"

enum start_occasion {
    START_NOW = 1 << 0,      // a boot or a restore
    START_INCOMING = 1 << 1, // a live migration or a standby
    START_FORECAST = 1 << 2, // for a VM that is off or runs elsewhere
    // For a VM that runs here. Only this forecast looks at what is the same for all hosts, because
    // that takes locks from the host that uses the files.
    START_OWN_FORECAST = 1 << 3,
};

// False with a phrase in `why`.
bool start_checks_pass(const struct vm *vm, enum start_occasion occasion, struct text *why);
