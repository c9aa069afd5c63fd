// SPDX-License-Identifier: Apache-2.0
// Machines by their names. A name is looked for in vms/ and at the top of each volume, and then in
// all other directories (vm_search.h).
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "base/host/paths.h"

struct text;

// The directory that `name` stands for: that of the VM with this ID; itself if it is a path, or
// names a machine in the working directory; else that machine of any volume that is mounted here.
// If there is none, and `near` is not NULL, where it is to be made: on the volume that has the file
// `near`, or the only one; vms/ is made for it. With a NULL `near`, the remains of a VM
// (vm_remains.h) are found too. False with a sentence in `why`, also for the replica of a VM at
// another site.
bool vm_name_resolve(const char *name, const char *near, char directory[PATH_MAX],
                     struct text *why);
// The same, but it creates no folder for a new name.
bool vm_name_foresee(const char *name, const char *near, char directory[PATH_MAX],
                     struct text *why);

// Adds the directories of the machines in `folder`, on a volume at any depth; NULL: of all volumes.
// False with a sentence in `why`: some may be missing.
bool vm_names_list(const char *folder, struct paths *machines, struct text *why);
// Adds those of `volumes` that are called `name`, wherever they are. The same result.
bool vm_names_find_anywhere(const struct paths *volumes, const char *name, struct paths *machines,
                            struct text *why);
// The replicas of VMs at another site in `folder`, or in vms/ and at the top of all volumes.
void vm_names_list_replicas(const char *folder, struct paths *replicas);

// False with a sentence in `why` if the directory is the replica of a VM at another site.
bool vm_name_check_no_replica(const char *directory, struct text *why);
