// SPDX-License-Identifier: Apache-2.0
// What a boot does about pending changes (hypervisor/vm/files/vm_pending.h). `next` is from
// vm_pending_next. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

// Carries out the actions, and saves the description without them.
bool pending_carry_out(struct vm *next, const struct remarks *remarks, struct text *why);
// The same in a supervisor, if the VM can start like this on its host.
bool pending_settle(struct vm *next, const struct remarks *remarks, struct text *why);
// A note for each change, after `prefix`.
void pending_note(const struct vm *vm, const char *prefix, const struct remarks *remarks);
// After a start: tells if it has done without the changes that `vm` had.
void pending_warn(const struct vm *vm, const struct remarks *remarks);
