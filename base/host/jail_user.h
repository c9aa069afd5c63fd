// SPDX-License-Identifier: Apache-2.0
// The users of lunvm's jails, by which lunfsd also finds the process that runs a guest.
#pragma once

#include <sys/types.h>

// A user whom only the jails of that process have. Neither Debian nor systemd gives out such
// numbers.
static inline uid_t jail_user_of(pid_t owner)
{
    return 0x70000000U + (uid_t)owner;
}
