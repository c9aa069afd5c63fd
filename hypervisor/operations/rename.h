// SPDX-License-Identifier: Apache-2.0
// A VM's name is that of its directory, so one rename(2) changes it. Snapshots, the saved state,
// serial numbers and grants are in the directory, and do not contain its path. What returns false
// has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/job/vm_job.h"

// `target` is absolute. The VM may be running.
bool rename_run(struct vm *vm, const char *target, bool skips_ha, const struct remarks *remarks,
                struct text *why);

// For a move too: the job by which all that is kept for the VM elsewhere follows it (jobs.h).
bool rename_begin(struct vm_job *job, enum vm_job_kind kind, const struct vm *vm,
                  const char *target, bool skips_ha, struct text *why);
bool rename_settle(struct vm_job *job, struct text *why);
// Ends that job. What has not followed is a warning.
void rename_end(struct vm_job *job, bool is_done, const struct remarks *remarks);
// For a new VM too: no search for VMs enters a hidden directory.
void rename_warn_if_hidden(const struct vm *vm, const struct remarks *remarks);
// For a move too: each of the VM's files is found in the same way from another folder.
bool rename_check_reachable(const struct vm *vm, struct text *why);
