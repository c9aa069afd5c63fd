// SPDX-License-Identifier: Apache-2.0
// A VM's HA settings, as `lunvm ha status` shows them. `vm` is an index of the inventory.
#pragma once

#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/vm/files/revision.h"

// Names of restart priorities, which end with NULL, and Pacemaker's number for each.
extern const char *const ha_priority_names[];
extern const int ha_priority_values[];
// By enum model_rule_kind.
enum { HA_RULE_KINDS = 3 };
extern const char *const ha_rule_names[HA_RULE_KINDS];

// Adds the priority, the rules and the policies of a protected VM to `row`.
void ha_settings_describe(const struct cib *cib, const struct inventory *inventory, size_t vm,
                          struct json_object *row);
// Of any VM. Where it runs does not count.
struct revision ha_settings_revision(const struct cib *cib, const struct inventory *inventory,
                                     size_t vm);
