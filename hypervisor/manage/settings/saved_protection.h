// SPDX-License-Identifier: Apache-2.0
// What `lunvm ha enable` and `lunvm ha set` have put into Pacemaker, as the member "ha" of `saved`:
// {"tolerate": N, "vms": [...]}. Rules name VMs by their IDs. It is missing while HA is off.
#pragma once

#include "hypervisor/manage/settings/saved_entry.h"

// False with a sentence in `why`, also if Pacemaker cannot be asked although a VM is protected.
bool saved_protection_collect(struct json_object *saved, struct text *why);
// False with a phrase in `problem`.
bool saved_protection_check(struct json_object *saved, struct text *problem);
// Enables HA if it is off. A rule that does not hold causes live migrations.
void saved_protection_restore(struct json_object *saved, struct restoring *restoring);

// Leaves only the settings that differ from the defaults. With an `id`, only those of that VM, and
// the rules that name it.
void saved_protection_select(struct json_object *saved, const char *id);
// Restores such a selection, but replaces no setting that a VM has now, and leaves HA off if it is.
// Afterwards `saved` has only what has failed, or is of a VM that was not found.
void saved_protection_merge(struct json_object *saved, struct restoring *restoring);
// The same for admission control.
void saved_protection_merge_tolerance(struct json_object *saved, struct restoring *restoring);
