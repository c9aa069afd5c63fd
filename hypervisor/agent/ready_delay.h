// SPDX-License-Identifier: Apache-2.0
// A VM's ready delay (rule 113). Pacemaker begins no recovery while an action runs, so the agent's
// start does not wait. What is to start after this VM is banned until a date instead:
//
//   agent       boots db ─ bans web until T ─ ends
//   Pacemaker               drops the start of web ··· recovers other VMs ··· T: starts web
//
// It changes only the copy in memory.
#pragma once

#include "hypervisor/manage/pacemaker/resources.h"

// Holds back each resource that follows `resource` by an order, a set or a group, directly or
// through others, and is about to start. False if the start has to wait after all, because a tag, a
// template or a bundle follows it.
bool ready_delay_hold_back(struct cib *cib, const struct xml *resource, uint64_t until_s);
