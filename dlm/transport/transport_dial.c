// SPDX-License-Identifier: Apache-2.0
// Opens a TCP connection to a peer over the first of corosync's links that works. A dead link
// gives no answer, so the attempts overlap; trying eight links in turn would take longer than the
// cluster waits for a lock link (rule 20).
//
//   link 0   connect ........................ no answer, closed
//   link 1         connect ... refused
//   link 2                     connect ── established
#include <errno.h>
#include <unistd.h>

#include "dlm/transport/transport_internal.h"

#define NEXT_LINK_NS ((uint64_t)150 * 1000 * 1000)
#define LAST_LINK_NS ((uint64_t)1500 * 1000 * 1000) // covers one retransmission of the SYN

static void attempt_close(struct transport_attempt *attempt)
{
    if (attempt->watch == NULL)
        return;
    environment_event_unwatch(attempt->watch);
    close(attempt->fd);
    attempt->watch = NULL;
}

void transport_dial_cancel(struct transport_peer *peer)
{
    environment_timer_disarm(peer->transport->config.environment, &peer->dial.timer);
    for (uint32_t link = 0; link < TRANSPORT_ADDRESSES_MAX; link++)
        attempt_close(&peer->dial.attempts[link]);
}

static int connect_socket(const struct transport_peer *peer, uint32_t link,
                          const struct sockaddr_storage *to)
{
    const struct sockaddr_storage *from = &peer->transport->self.addresses[link];
    socklen_t bytes = transport_address_bytes(to);
    int fd = socket(to->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    transport_socket_tune(fd);
    // The peer accepts only addresses from the node list.
    if (from->ss_family == to->ss_family && bind(fd, (const struct sockaddr *)from, bytes) != 0)
        log_debug(
            peer->transport->config.log,
            "cannot bind the lock connection to this node's address: using any source address");
    if (connect(fd, (const struct sockaddr *)to, bytes) != 0 && errno != EINPROGRESS) {
        int result = -errno;
        close(fd);
        return result;
    }
    return fd;
}

static void attempt_ready(void *argument, unsigned what);

static bool attempt_start(struct transport_peer *peer, uint32_t link)
{
    struct transport_attempt *attempt = &peer->dial.attempts[link];
    attempt->address = peer->host.addresses[link];
    if (attempt->address.ss_family == AF_UNSPEC)
        return false;
    transport_address_set_port(&attempt->address, peer->port);
    attempt->fd = connect_socket(peer, link, &attempt->address);
    if (attempt->fd < 0)
        return false;
    attempt->peer = peer;
    attempt->watch = environment_event_watch_fd(peer->transport->config.environment, attempt->fd,
                                                ENVIRONMENT_WRITABLE, attempt_ready, attempt);
    return true;
}

static bool has_attempts(const struct transport_dial *dial)
{
    for (uint32_t link = 0; link < TRANSPORT_ADDRESSES_MAX; link++) {
        if (dial->attempts[link].watch != NULL)
            return true;
    }
    return false;
}

static void give_up(struct transport_peer *peer)
{
    transport_dial_cancel(peer);
    transport_peer_dialled(peer, -1, NULL);
}

static void try_next_link(struct transport_peer *peer)
{
    struct environment *environment = peer->transport->config.environment;
    struct transport_dial *dial = &peer->dial;
    bool has_started = false;
    while (!has_started && dial->tried_count < TRANSPORT_ADDRESSES_MAX)
        has_started =
            attempt_start(peer, (dial->first + dial->tried_count++) % TRANSPORT_ADDRESSES_MAX);
    dial->is_last = !has_started;
    if (!has_attempts(dial)) {
        give_up(peer);
        return;
    }
    environment_timer_arm(environment, &dial->timer,
                          environment_boot_ns(environment) +
                              (has_started ? NEXT_LINK_NS : LAST_LINK_NS));
}

static void attempt_ready(void *argument, unsigned what)
{
    struct transport_attempt *attempt = argument;
    struct transport_peer *peer = attempt->peer;
    int error = 0;
    socklen_t bytes = sizeof(error);
    (void)what;
    if (getsockopt(attempt->fd, SOL_SOCKET, SO_ERROR, &error, &bytes) != 0 || error != 0) {
        attempt_close(attempt);
        try_next_link(peer);
        return;
    }
    environment_event_unwatch(attempt->watch);
    attempt->watch = NULL;
    transport_dial_cancel(peer);
    // If the handshake fails on this link, the next dial begins with the one after it.
    peer->dial.first = (uint32_t)(attempt - peer->dial.attempts) + 1;
    transport_peer_dialled(peer, attempt->fd, &attempt->address);
}

static void timer_fired(struct environment_timer *timer)
{
    struct transport_peer *peer =
        (struct transport_peer *)(void *)((char *)timer -
                                          offsetof(struct transport_peer, dial.timer));
    if (peer->dial.is_last)
        give_up(peer);
    else
        try_next_link(peer);
}

void transport_dial(struct transport_peer *peer)
{
    peer->dial.timer.fire = timer_fired;
    peer->dial.tried_count = 0;
    try_next_link(peer);
}
