// SPDX-License-Identifier: Apache-2.0
// Rights of root that a process gives up for good, and the user that it then becomes.
#pragma once

#include <stdint.h>
#include <sys/types.h>

// Keeps the capabilities whose bits are set in `kept` (1 << CAP_...), as far as the process has
// them, for itself and for what it starts. 0 or -errno.
int capabilities_keep(uint64_t kept);
// Whether it is root, and not only in a user namespace, which may have no other user. If that
// cannot be read, root counts as real, so that it still gives up its rights.
bool capabilities_is_real_root(void);

// A user whom only the jails of that process have, by which lunfsd also finds a supervisor's guest.
// Neither Debian nor systemd gives out such numbers.
static inline uid_t jail_user_of(pid_t owner)
{
    return 0x70000000U + (uid_t)owner;
}
