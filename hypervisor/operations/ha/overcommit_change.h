// SPDX-License-Identifier: Apache-2.0
// Changes the cluster's overcommit ratio. What returns false has put one sentence into `why`.
#pragma once

#include <stdint.h>

#include "hypervisor/errors/remarks.h"

struct text;

// Returns when all hosts that are online use it. No VM is stopped or moved for it.
bool overcommit_change(uint64_t percent, const struct remarks *remarks, struct text *why);
// Brings this host's copy, and Pacemaker's if it runs here, up to date with the store.
bool overcommit_follow(struct text *why);
