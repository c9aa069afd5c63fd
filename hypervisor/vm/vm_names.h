// SPDX-License-Identifier: Apache-2.0
// Machines by their names. Those of a volume are its directories vms/NAME, and those at its top;
// others are reached by their paths alone. There is no list but the directories themselves.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "base/host/paths.h"

struct text;
struct vm;

// The directory that `name` stands for: itself if it is a path, or names a machine in the working
// directory; else that machine of any volume that is mounted here. If there is none, and `near` is
// not NULL, where it is to be made: on the volume that has the file `near`, or the only one; vms/
// is made for it. With a NULL `near`, the remains of a VM (vm_remains.h) are found too. False
// with a sentence in `why`, also for the replica of a VM at another site.
bool vm_name_resolve(const char *name, const char *near, char directory[PATH_MAX],
                     struct text *why);

// Adds the directories of the machines in `folder`, by name; NULL: of all volumes. False with a
// sentence in `why`: some may be missing.
bool vm_names_list(const char *folder, struct paths *machines, struct text *why);
// The same for the replicas of VMs at another site, which that list leaves out.
void vm_names_list_replicas(const char *folder, struct paths *replicas);

// False with a sentence in `why` if another VM of any volume names a file in this VM's directory.
bool vm_names_check_unshared(const struct vm *vm, struct text *why);
