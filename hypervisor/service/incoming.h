// SPDX-License-Identifier: Apache-2.0
// One connection from another host, in a process of its own: a live migration or one of its
// streams, a screen, or a request. Nothing is served before the peer has proved the cluster's key.
#pragma once

#include <sys/socket.h>

// Returns the exit status of the process, and has logged a failure.
int incoming_serve(int socket, const struct sockaddr *address, socklen_t length);
