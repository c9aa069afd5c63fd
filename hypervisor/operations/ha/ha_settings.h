// SPDX-License-Identifier: Apache-2.0
// A VM's HA settings, as `lunvm ha status` shows them. `vm` is an index of the inventory.
#pragma once

#include "hypervisor/manage/ha/policy.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/vm/files/revision.h"

// Adds the priority, the rules and the policies of a protected VM to `row`.
void ha_settings_describe(const struct cib *cib, const struct inventory *inventory, size_t vm,
                          struct json_object *row);
// Of any VM. Where it runs does not count.
struct revision ha_settings_revision(const struct cib *cib, const struct inventory *inventory,
                                     size_t vm);
