// SPDX-License-Identifier: Apache-2.0
// Turns high availability on and off for the cluster. False with one sentence in `why`.
#pragma once

#include <stdbool.h>

#include "hypervisor/errors/remarks.h"

struct text;

// Protects the VMs that run. `tolerance` is the number of hosts that may fail, as it was typed;
// NULL leaves that as it is.
bool ha_enable(const char *tolerance, const struct remarks *remarks, struct text *why);
// The rules stay in the store, unless it `forgets` them. Only then it works without the store.
bool ha_disable(bool forgets, const struct remarks *remarks, struct text *why);
