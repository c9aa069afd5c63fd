// SPDX-License-Identifier: Apache-2.0
// A VM's ready delay (rule 113). Pacemaker begins no recovery while an action runs, so the agent's
// start does not wait. The VMs that are to start after this one are banned until a date instead:
//
//   agent       boots db ─ bans web until T ─ ends
//   Pacemaker               drops the start of web ··· recovers other VMs ··· T: starts web
#pragma once

#include "hypervisor/manage/pacemaker/resources.h"

// Holds back each VM that is ordered after `resource`, directly or through others, and is about to
// start. Changes only the copy in memory. False if the start has to wait after all, because the
// order of a resource that is no VM, or of a group or a set, may depend on it.
bool ready_delay_hold_back(struct cib *cib, const struct xml *resource, uint64_t until_s);
