// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/port_probe.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"

// Delays the handshake's last ACK, and makes close(2) send a reset in its place.
static void stay_unseen(int descriptor)
{
    setsockopt(descriptor, IPPROTO_TCP, TCP_DEFER_ACCEPT, &(int){1}, sizeof(int));
    setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
               sizeof(struct linger));
}

// A socket that is connecting; or -1, and the probe has its result.
static int start(struct port_probe *probe)
{
    char port[16];
    struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM}, *found;
    snprintf(port, sizeof(port), "%u", probe->port);
    probe->error = EDESTADDRREQ;
    if (getaddrinfo(probe->address, port, &hints, &found) != 0)
        return -1;
    int descriptor = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (descriptor >= 0)
        stay_unseen(descriptor);
    bool is_started =
        descriptor >= 0 &&
        (connect(descriptor, found->ai_addr, found->ai_addrlen) == 0 || errno == EINPROGRESS);
    probe->error = is_started ? ETIMEDOUT : errno;
    freeaddrinfo(found);
    if (!is_started && descriptor >= 0)
        close(descriptor);
    return is_started ? descriptor : -1;
}

void port_probe_all(struct port_probe *probes, size_t count, unsigned timeout_ms)
{
    CLEANUP_FREE struct pollfd *sockets = memory_new((count + 1) * sizeof(*sockets));
    int64_t deadline_ms = (int64_t)clock_now_ms(CLOCK_MONOTONIC) + timeout_ms, left_ms = timeout_ms;
    size_t pending = 0;
    for (size_t i = 0; i < count; i++) {
        sockets[i] = (struct pollfd){.fd = start(&probes[i]), .events = POLLOUT};
        pending += sockets[i].fd >= 0;
    }
    for (; pending > 0 && left_ms > 0;
         left_ms = deadline_ms - (int64_t)clock_now_ms(CLOCK_MONOTONIC)) {
        poll(sockets, count, (int)left_ms);
        for (size_t i = 0; i < count; i++) {
            if (sockets[i].fd < 0 || sockets[i].revents == 0)
                continue;
            getsockopt(sockets[i].fd, SOL_SOCKET, SO_ERROR, &probes[i].error,
                       &(socklen_t){sizeof(int)});
            close(sockets[i].fd);
            sockets[i].fd = -1;
            pending--;
        }
    }
    for (size_t i = 0; i < count; i++)
        cleanup_close_descriptor(&sockets[i].fd);
}
