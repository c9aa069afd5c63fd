// SPDX-License-Identifier: Apache-2.0
// The VMs in the trash of all volumes (hypervisor/vm/trash/trash.h). A `wish` is a VM's ID, its
// name, or its former directory. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/job/vm_job.h"

struct layout_list;

// Adds a struct trash_entry for each. After a failure some are missing.
bool undelete_list(struct layout_list *entries, struct text *why);

// Brings it back to its former folder, with its schedules, replication and HA settings. `name` is
// NULL for its former one. `directory` is set as soon as the VM is back.
bool undelete_run(const char *wish, const char *name, char directory[PATH_MAX],
                  const struct remarks *remarks, struct text *why);
bool undelete_settle(struct vm_job *job, struct text *why);

// Deletes it for good; with NULL, all of them.
bool undelete_give_up(const char *wish, const struct remarks *remarks, struct text *why);
