// SPDX-License-Identifier: Apache-2.0
// The one place that makes a supervisor. It is a fork of this process, and lives as long as the
// VM. So the caller is the program lunvm, and has no thread and no other VM's files. Any other
// process asks hypervisor/manage/cluster/starter.h.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

struct arrival;

// For a process that runs subcommands and is not lunvm. To launch is then a CHECK.
void launch_forbid(void);

// Leaves a supervisor with `vm`, which has been taken and has settled here (keeper_run), and waits
// until the guest runs. It takes over `arrival`, which may be NULL. The log of a supervisor that
// has failed is told as causes.
bool launch_supervisor(struct vm *vm, struct arrival *arrival, const struct remarks *remarks,
                       struct text *why);
