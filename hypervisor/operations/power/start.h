// SPDX-License-Identifier: Apache-2.0
// Starts a VM: chooses its host, has it run there, and tells Pacemaker
// (hypervisor/manage/ha/protection.h). The caller is as launch.h demands. What returns false has
// put one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/vm/vm.h"

// Boots it. A protected VM goes to another host if this one is not allowed.
bool start_boot(struct vm *vm, const struct start_wish *wish, const struct remarks *remarks,
                struct text *why);
// Continues it from its saved state.
bool start_restore(struct vm *vm, const struct start_wish *wish, const struct remarks *remarks,
                   struct text *why);
// On this host, for a VM that has been taken: it continues from the memory of `snapshot`, or boots
// if that is NULL.
bool start_taken(struct vm *vm, const char *snapshot, const struct start_wish *wish,
                 const struct remarks *remarks, struct text *why);
// Whether the rules and admission control would let the VM, which runs here, start here again with
// the description `then`.
bool start_check_again(const struct vm *vm, const struct vm *then, struct text *why);
