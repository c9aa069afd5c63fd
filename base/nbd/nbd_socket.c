// SPDX-License-Identifier: Apache-2.0
#include "base/nbd/nbd_socket.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

static bool receive_all(struct nbd_peer *self, void *bytes, size_t length)
{
    for (size_t done = 0; done < length;) {
        ssize_t count = TEMP_FAILURE_RETRY(
            recv(((struct nbd_socket *)self)->socket, (char *)bytes + done, length - done, 0));
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

static bool send_all(struct nbd_peer *self, const void *bytes, size_t length)
{
    for (size_t done = 0; done < length;) {
        ssize_t count =
            TEMP_FAILURE_RETRY(send(((struct nbd_socket *)self)->socket, (const char *)bytes + done,
                                    length - done, MSG_NOSIGNAL));
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

struct nbd_socket nbd_socket_of(int socket)
{
    return (struct nbd_socket){{receive_all, send_all}, socket};
}
