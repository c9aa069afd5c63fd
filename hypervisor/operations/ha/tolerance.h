// SPDX-License-Identifier: Apache-2.0
// Turns a VM's fault tolerance on and off, and tests it. The wish is written before the standby is
// made, so if this process is killed, the VM's host completes its work. What returns false has put
// one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

struct tolerance_wish {
    const char *host; // of the standby, as it was typed; NULL: the least busy one
    uint64_t timeout_ms;
    bool compresses;
};

// Returns when the standby of a running VM is ready.
bool tolerance_enable(const struct vm *vm, const struct tolerance_wish *wish,
                      const struct remarks *remarks, struct text *why);
bool tolerance_disable(const struct vm *vm, struct text *why);
// Lets the standby take over, and adds the name of its host to `host`.
bool tolerance_test(const struct vm *vm, bool skips_ha, struct text *host,
                    const struct remarks *remarks, struct text *why);
