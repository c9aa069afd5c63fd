// SPDX-License-Identifier: Apache-2.0
// Who is at the other end of a TCP connection within this host.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

// For IPv4. False if the other end is on another host, has been closed, or cannot be looked up.
bool tcp_peer_find_user(int connection, uid_t *user);
