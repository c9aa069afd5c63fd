// SPDX-License-Identifier: Apache-2.0
// Which VM a resource of Pacemaker is for (rule 109). The resource names the VM's ID, and its
// directory is only where the VM was last. These functions change only the copy in memory, and may
// hang on a volume.
#pragma once

#include "hypervisor/manage/pacemaker/resources.h"

struct vm;

// The VM's resource, or NULL. A VM that was restored in the place of one that is gone, with the
// same SMBIOS UUID, inherits that one's.
struct xml *resource_owner_find(const struct cib *cib, const struct vm *vm);
// Makes the resource name this VM and its directory.
void resource_owner_record(struct cib *cib, struct xml *resource, const struct vm *vm);
// Points the resource to where its VM is now, or gives it the ID that release 0.3.0 has left out.
// False if the VM is gone.
bool resource_owner_follow(struct cib *cib, struct xml *resource);
