// SPDX-License-Identifier: Apache-2.0
// Changes the settings of a running VM, whose supervisor owns vm.json. What returns false has put
// one sentence into `why`.
#pragma once

#include "hypervisor/vm/vm.h"

// `changed` is `vm` with other values of the live settings (vm_changes.h) and other pending
// changes. If a restart would need more memory, HA's admission control must agree. A sentence in
// `warning` tells that Pacemaker has not learned of the change.
bool change_running(const struct vm *vm, const struct vm *changed, struct text *warning,
                    struct text *why);
// After memory was added: waits a few seconds for the guest to take it. Returns what it lacks.
uint64_t change_await_memory(const struct vm *vm);
