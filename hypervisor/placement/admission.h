// SPDX-License-Identifier: Apache-2.0
// Admission control: whether all protected VMs could be restarted after some more hosts fail.
//
// The failure of each set of hosts is played through: their protected VMs go to the others, largest
// first, under the rules. Each running VM occupies its demand, also an unprotected one. Above
// ADMISSION_SETS_MAX sets, only each host together with the largest others is tried.
#pragma once

#include "hypervisor/placement/model.h"

struct text;

enum { ADMISSION_SETS_MAX = 2100 };

// False with a sentence in `why` that names the failed hosts and a VM that finds no host.
bool admission_check(const struct model *model, int failures, struct text *why);
