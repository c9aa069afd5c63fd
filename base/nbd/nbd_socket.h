// SPDX-License-Identifier: Apache-2.0
// The peer of an NBD session at a blocking socket.
#pragma once

#include "base/nbd/nbd_session.h"

struct nbd_socket {
    struct nbd_peer peer; // first
    int socket;           // stays the caller's
};

struct nbd_socket nbd_socket_of(int socket);
