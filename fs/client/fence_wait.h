// SPDX-License-Identifier: Apache-2.0
// `lunfs fence --wait`: returns when a node can no longer write to the volume.
#pragma once

#include <stdbool.h>

#include "fs/client/tool_target.h"

// Waits without a limit, also for this node to join. A node that has no mount counts as fenced.
// `gives_grace`: a node that has left corosync is not expelled, but left to the volume's own
// network-grace, and the fence fails if it returns. Returns the exit status, and has reported a
// failure.
int tool_fence_wait(const struct tool_target *mount, const char *node, bool gives_grace);
