// SPDX-License-Identifier: Apache-2.0
// The two stages of a warm import. --warm copies what lies below the VM's newest snapshot into a
// hidden folder that holds no description, so nothing can start it. --finish is an ordinary import
// whose disks come from there, with the rest applied.
#pragma once

#include "hypervisor/operations/import/import_plan.h"

// For any import, once the plan is made: adds the problems of its stage. For a dry run that
// includes all that the copy would find.
void import_warm_inspect(struct import_plan *plan);
// Whether this is --finish, and an earlier one has made the VM from the source as it is now.
bool import_warm_is_finished(struct import_plan *plan);
// --warm. False with one sentence in `why`.
bool import_warm_copy(struct import_plan *plan, struct text *why);

// --finish, while the VM's name is locked: puts the disks that have a chain into `partial`. False
// with one sentence in `why`.
bool import_warm_supply(struct import_plan *plan, const char *partial, struct text *why);
// Once the VM exists.
void import_warm_conclude(const struct import_plan *plan);
