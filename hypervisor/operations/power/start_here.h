// SPDX-License-Identifier: Apache-2.0
// Runs a VM that has been taken on this host, without regard to placement or Pacemaker. The caller
// is as launch.h demands. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/vm/vm.h"

// With `is_forced` it discards a saved state.
bool start_here_boot(struct vm *vm, bool is_forced, const struct remarks *remarks,
                     struct text *why);
// From the memory of `snapshot`, or with NULL from the saved state.
bool start_here_continue(struct vm *vm, const char *snapshot, const struct state_reading *reading,
                         const struct remarks *remarks, struct text *why);
