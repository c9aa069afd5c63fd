// SPDX-License-Identifier: Apache-2.0
// What an administrator must know about fencing on a device before a host fails.
#pragma once

#include <stdbool.h>

#include "base/text.h"

struct mount_options;

// About when a cluster manager restarts a dead host's VMs.
enum { FENCE_BY_LEASE_S_MAX = 120 };

// True, with a sentence that names the remedy, if a mount of the open device with these options
// could fence only by lease, and that takes too long or is not safe. Needs root; asks the LUN.
bool fence_outlook_warns(int descriptor, const struct mount_options *options, struct text *warning);
