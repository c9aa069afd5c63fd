// SPDX-License-Identifier: Apache-2.0
// Deletes what Pacemaker and the volumes remember of a host that has left corosync.
#pragma once

#include <stdbool.h>

struct text;

// False with one sentence in `why`.
bool host_remove(const char *name, struct text *why);
