// SPDX-License-Identifier: Apache-2.0
// Whole messages on a stream socket that blocks. False: the peer is gone.
#pragma once

#include <sys/socket.h>

#include "base/host/socket_files.h"

static inline bool exchange_get(int socket, void *bytes, size_t length)
{
    return length == 0 || socket_files_receive(socket, bytes, length, NULL, 0, MSG_WAITALL);
}

static inline bool exchange_put_both(int socket, const void *head, size_t head_length,
                                     const void *body, size_t body_length)
{
    const struct iovec parts[] = {{(void *)head, head_length}, {(void *)body, body_length}};
    return socket_files_send(socket, parts, 2, NULL, 0, 0);
}

static inline bool exchange_put(int socket, const void *bytes, size_t length)
{
    return exchange_put_both(socket, bytes, length, NULL, 0);
}
