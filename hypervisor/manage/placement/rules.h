// SPDX-License-Identifier: Apache-2.0
// Finds rules that contradict each other, whatever runs where and whichever hosts are up.
#pragma once

#include "hypervisor/manage/placement/model.h"

struct layout;
struct text;

// Checks the rules that `vm` takes part in, directly or through others. False with a sentence in
// `why`: a cycle of "after", VMs that are both together and apart, or no assignment to the allowed
// hosts. The search for one is bounded, and rules pass when it gives up.
bool rules_check(const struct model *model, size_t vm, struct text *why);
// Where a running VM has to go so that the rules hold; its own host if they do. MODEL_NOWHERE with
// a sentence in `why`.
int rules_find_home(struct model *model, size_t vm, struct text *why);
// A host on which more preferences of the VM's group hold than where it runs, or MODEL_NOWHERE.
int rules_find_preferred(const struct layout *layout, size_t vm);
