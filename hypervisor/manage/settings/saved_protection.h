// SPDX-License-Identifier: Apache-2.0
// Gives VMs the HA rules (ha_rules.h) that the store or a saved file has, one VM at a time, as
// `lunvm ha set` does. A rule that does not hold causes live migrations. A file has them as the
// member "ha" of `saved`, which is missing while HA is off.
#pragma once

#include "hypervisor/manage/settings/saved_entry.h"

// False with a sentence in `why`, also if Pacemaker cannot be asked although a VM is protected.
bool saved_protection_collect(struct json_object *saved, struct text *why);
// False with a phrase in `problem`.
bool saved_protection_check(struct json_object *saved, struct text *problem);
// Enables HA if it is off.
void saved_protection_restore(struct json_object *saved, struct restoring *restoring);
// The stored rules that Pacemaker lacks: of the VM that has come back with this ID, or of all.
void saved_protection_apply(const char *id, struct restoring *restoring);

// Both can be repeated, and return false with one sentence in `why`. ha_enable with the stored
// rules:
bool ha_resume(const char *tolerance, const struct remarks *remarks, struct text *why);
// Converts a configuration that an earlier release has enabled. Cheap if there is none.
bool ha_convert(const struct remarks *remarks, struct text *why);
