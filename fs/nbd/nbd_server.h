// SPDX-License-Identifier: Apache-2.0
// Accepts NBD connections, and serves each in a process of its own.
#pragma once

#include <stdbool.h>

struct nbd_export;

enum { NBD_CONNECTIONS_MAX = 64, NBD_HANDSHAKE_S_MAX = 10 };

// Blocks SIGINT, SIGTERM and SIGHUP, for nbd_server_run to see. Call it before a socket file is
// created, which the caller can then always remove.
void nbd_server_hold_signals(void);
// Serves the listening socket until one of those signals comes. The connections end with this
// process. Further clients wait while there are NBD_CONNECTIONS_MAX. With
// `checks_user`, only root and our own user on this host are served over TCP. False with errno.
bool nbd_server_run(int listener, bool checks_user, struct nbd_export *export);
