// SPDX-License-Identifier: Apache-2.0
// The revert of a stopped VM's files, as a job (rule 123). It is committed once a disk has been
// replaced, and then completed by repeating it, unless the VM has been locked or has run since.
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/job/vm_job.h"

// The caller has taken the VM, and has checked that it can be reverted.
bool revert_job_run(struct vm *vm, const char *snapshot, const struct remarks *remarks,
                    struct text *why);
bool revert_settle(struct vm_job *job, struct text *why);
