// SPDX-License-Identifier: Apache-2.0
// Confines the front: another user, an empty root directory, bounded memory, and only the system
// calls of a threaded server on sockets that it has. It cannot open, connect, fork or execute.
#pragma once

#include <sys/types.h>

// Before the first thread. 0 or -errno.
int sandbox_enter(const char *root, uid_t user, gid_t group);
