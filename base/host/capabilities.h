// SPDX-License-Identifier: Apache-2.0
// Rights of root that a process gives up for good.
#pragma once

#include <stdint.h>

// Keeps the capabilities whose bits are set in `kept` (1 << CAP_...), as far as the process has
// them, for itself and for what it starts. 0 or -errno.
int capabilities_keep(uint64_t kept);
// Whether it is root, and not only in a user namespace, which may have no other user. If that
// cannot be read, root counts as real, so that it still gives up its rights.
bool capabilities_is_real_root(void);
