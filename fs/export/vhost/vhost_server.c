// SPDX-License-Identifier: Apache-2.0
#include "fs/export/vhost/vhost_server.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/log.h"
#include "fs/export/vhost/vhost_handover.h"
#include "fs/export/vhost/vhost_session.h"

// A front end that begins a message and does not end it keeps nobody but itself waiting.
enum { MESSAGE_PATIENCE_S = 10 };
enum { LOCK_LOOK_MS = 250 };

struct vhost_server {
    struct vhost_server_config config;
    char path[sizeof(((struct sockaddr_un *)0)->sun_path)];
    int listener, wake; // wake: an eventfd: one of the following has changed
    pthread_t thread;
    atomic_bool must_end, has_changed, is_connected;
    _Atomic uint32_t client_pid;
    _Atomic(const char *) cut; // why the front end must go; NULL: it may stay
    struct vhost_session session;
    struct vhost_owner owner;
    struct vhost_handover inherited; // its socket is -1 if there is none
    _Atomic int depot;               // for the front end when the server ends; -1: hang up
    uint64_t inode;                  // set before the depot
};

// --- messages ----------------------------------------------------------------------------------

static void take_descriptors(struct msghdr *received, struct vhost_message *message)
{
    for (struct cmsghdr *header = CMSG_FIRSTHDR(received); header != NULL;
         header = CMSG_NXTHDR(received, header)) {
        if (header->cmsg_level != SOL_SOCKET || header->cmsg_type != SCM_RIGHTS)
            continue;
        size_t count = (header->cmsg_len - CMSG_LEN(0)) / sizeof(int);
        memcpy(message->descriptors, CMSG_DATA(header), count * sizeof(int));
        message->descriptor_count = (unsigned)count;
    }
}

// With the descriptors, if `message` is given: they come beside the first byte.
static bool receive(int socket, void *bytes, size_t length, struct vhost_message *message)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(VHOST_DESCRIPTORS_MAX * sizeof(int))];
    } control;
    uint8_t *to = bytes;
    while (length > 0) {
        struct iovec vector = {to, length};
        struct msghdr received = {.msg_iov = &vector, .msg_iovlen = 1};
        if (message != NULL && message->descriptor_count == 0) {
            received.msg_control = control.space;
            received.msg_controllen = sizeof(control.space);
        }
        ssize_t got = recvmsg(socket, &received, MSG_CMSG_CLOEXEC);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return false;
        if (received.msg_controllen > 0)
            take_descriptors(&received, message);
        to += got;
        length -= (size_t)got;
    }
    return true;
}

static bool answer(int socket, struct vhost_message *message)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int))];
    } control = {0};
    struct iovec vectors[] = {{&message->header, sizeof(message->header)},
                              {message->bytes, message->header.size}};
    struct msghdr sent = {.msg_iov = vectors, .msg_iovlen = 2};
    message->header.flags = VHOST_USER_VERSION | VHOST_USER_REPLY;
    if (message->answer_descriptor >= 0) {
        control.header.cmsg_len = CMSG_LEN(sizeof(int));
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(CMSG_DATA(&control.header), &message->answer_descriptor, sizeof(int));
        sent.msg_control = control.space;
        sent.msg_controllen = sizeof(control.space);
    }
    size_t length = sizeof(message->header) + message->header.size;
    return TEMP_FAILURE_RETRY(sendmsg(socket, &sent, MSG_NOSIGNAL)) == (ssize_t)length;
}

static void close_descriptors(struct vhost_message *message)
{
    for (unsigned i = 0; i < message->descriptor_count; i++) {
        if (message->descriptors[i] >= 0)
            close(message->descriptors[i]);
    }
    if (message->answer_descriptor >= 0)
        close(message->answer_descriptor);
}

// NULL: wait for the next one. "": the front end has hung up. Else why it must be cut off.
static const char *handle(struct vhost_server *server, int socket, struct vhost_message *message)
{
    if (!receive(socket, &message->header, sizeof(message->header), message))
        return "";
    if ((message->header.flags & VHOST_USER_VERSION_MASK) != VHOST_USER_VERSION ||
        message->header.size > sizeof(message->bytes))
        return "invalid vhost-user message header";
    if (!receive(socket, message->bytes, message->header.size, NULL))
        return "";
    bool wants_answer = (message->header.flags & VHOST_USER_NEED_REPLY) != 0;
    const char *why = vhost_session_handle(&server->session, message);
    if (why == NULL)
        why = vhost_owner_follow(&server->owner, &server->session, message->header.request);
    if (why != NULL)
        return why;
    if (!message->is_answered && wants_answer) {
        message->number = 0;
        message->header.size = sizeof(message->number);
        message->is_answered = true;
    }
    return message->is_answered && !answer(socket, message) ? "" : NULL;
}

// --- one front end -----------------------------------------------------------------------------

// Sleeps until there is a message (true), or the front end must go or has gone.
static bool wait_for_message(struct vhost_server *server, int socket)
{
    for (;;) {
        struct pollfd polled[] = {{.fd = socket, .events = POLLIN},
                                  {.fd = server->wake, .events = POLLIN}};
        uint64_t news;
        int ready = poll(polled, 2, server->owner.retry_ms > 0 ? server->owner.retry_ms : -1);
        if (ready < 0 && errno != EINTR)
            return false;
        const char *why = ready == 0 ? vhost_owner_retry(&server->owner, &server->session) : NULL;
        if (why != NULL)
            vhost_server_cut(server, why);
        if ((polled[1].revents & POLLIN) != 0 && read(server->wake, &news, sizeof(news)) > 0 &&
            atomic_exchange(&server->has_changed, false))
            vhost_session_tell_change(&server->session);
        if (atomic_load(&server->must_end) || atomic_load(&server->cut) != NULL)
            return false;
        if (polled[0].revents != 0)
            return true;
    }
}

static const char *serve_messages(struct vhost_server *server, int socket)
{
    const char *why = NULL;
    while (why == NULL && wait_for_message(server, socket)) {
        struct vhost_message message = {.answer_descriptor = -1};
        why = handle(server, socket, &message);
        close_descriptors(&message);
    }
    if (why == NULL || why[0] == '\0')
        why = atomic_load(&server->cut);
    return why;
}

// NULL, or why the front end must be cut off.
static const char *restore_session(struct vhost_server *server, int messages)
{
    const char *why = NULL;
    bool has_message = true;
    while (why == NULL && has_message) {
        struct vhost_message message = {.answer_descriptor = -1};
        has_message = receive(messages, &message.header, sizeof(message.header), &message) &&
                      message.header.size <= sizeof(message.bytes) &&
                      receive(messages, message.bytes, message.header.size, NULL);
        if (has_message)
            why = vhost_session_handle(&server->session, &message);
        close_descriptors(&message);
    }
    vhost_session_tell_change(&server->session); // it may believe that requests wait for space
    return why != NULL ? why : vhost_owner_retry(&server->owner, &server->session);
}

static bool has_hung_up(int socket)
{
    struct pollfd polled = {.fd = socket, .events = POLLRDHUP};
    return poll(&polled, 1, 0) != 0;
}

static bool hand_over(struct vhost_server *server, int socket)
{
    int depot = atomic_load(&server->depot);
    if (depot < 0 || !atomic_load(&server->must_end) || has_hung_up(socket))
        return false;
    vhost_session_abandon(&server->session);
    int result = vhost_handover_put(depot, server->inode, socket, &server->session);
    if (result != 0 && result != -EOPNOTSUPP)
        log_warning(server->config.log,
                    "export %s: cannot keep the vhost-user connection across the restart, so the "
                    "front end must reconnect: %s",
                    server->path, strerror(-result));
    return result == 0;
}

static uint32_t peer_pid(int socket)
{
    struct ucred peer;
    socklen_t length = sizeof(peer);
    return getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 ? (uint32_t)peer.pid
                                                                            : 0;
}

// `messages`: -1, or those that restore the session of the previous worker.
static void serve(struct vhost_server *server, int socket, int messages)
{
    const struct vhost_server_config *config = &server->config;
    struct timeval patience = {.tv_sec = MESSAGE_PATIENCE_S};
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
    atomic_store(&server->cut, NULL);
    vhost_session_init(&server->session, config->disk, config->queues, config->queue_count);
    server->owner =
        (struct vhost_owner){.handle = config->handle_event, .context = config->context};
    atomic_store(&server->client_pid, peer_pid(socket));
    atomic_store(&server->is_connected, true);
    if (messages < 0)
        vhost_owner_report(&server->owner, VHOST_CONNECTED);
    log_notice(config->log, "export %s: %s", server->path,
               messages >= 0 ? "vhost-user front end is still connected after the restart"
                             : "vhost-user front end connected");
    const char *why = messages >= 0 ? restore_session(server, messages) : NULL;
    vhost_replace_descriptor(&messages, -1);
    if (why == NULL)
        why = serve_messages(server, socket);
    bool is_kept = why == NULL && hand_over(server, socket);
    bool has_negotiated = (server->session.features | server->session.protocol_features) != 0;
    vhost_session_deinit(&server->session);
    // A front end that we disconnect comes back with the same guest, and a program that only probes
    // the socket says nothing about the guest that is about to reconnect.
    if (!is_kept && has_negotiated && has_hung_up(socket))
        vhost_owner_report(&server->owner, VHOST_HUNG_UP);
    close(socket);
    atomic_store(&server->is_connected, false);
    if (why != NULL)
        log_error(config->log, 0,
                  "export %s: closed the connection to the vhost-user front end: %s", server->path,
                  why);
    else if (!is_kept)
        log_notice(config->log, "export %s: vhost-user front end disconnected", server->path);
}

// A file that is gone says nothing of who had it.
static bool is_unlocked(const char *path)
{
    CLEANUP_CLOSE int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    return file >= 0 && flock(file, LOCK_SH | LOCK_NB) == 0;
}

static void *run(void *argument)
{
    struct vhost_server *server = argument;
    bool is_abandoned = false;
    pthread_setname_np(pthread_self(), "lunfs-export");
    if (server->inherited.socket >= 0 && !has_hung_up(server->inherited.socket))
        serve(server, server->inherited.socket, server->inherited.messages);
    else
        vhost_handover_close(&server->inherited);
    while (!atomic_load(&server->must_end) && !is_abandoned) {
        struct pollfd polled[] = {{.fd = server->listener, .events = POLLIN},
                                  {.fd = server->wake, .events = POLLIN}};
        uint64_t news;
        int ready = poll(polled, 2, *server->config.lock != '\0' ? LOCK_LOOK_MS : -1);
        if (ready < 0 && errno != EINTR)
            break;
        is_abandoned = ready == 0 && is_unlocked(server->config.lock);
        if ((polled[1].revents & POLLIN) != 0 && read(server->wake, &news, sizeof(news)) < 0)
            continue;
        if ((polled[0].revents & POLLIN) == 0)
            continue;
        int socket = accept4(server->listener, NULL, NULL, SOCK_CLOEXEC);
        if (socket >= 0)
            serve(server, socket, -1);
    }
    close(server->listener);
    server->config.ended(server->config.context, is_abandoned);
    return NULL;
}

// --- from other threads ------------------------------------------------------------------------

static void wake(struct vhost_server *server)
{
    uint64_t one = 1;
    ssize_t written = write(server->wake, &one, sizeof(one));
    (void)written; // a counter of 64 bits does not fill up
}

void vhost_server_cut(struct vhost_server *server, const char *why)
{
    const char *none = NULL;
    if (atomic_compare_exchange_strong(&server->cut, &none, why))
        wake(server);
}

void vhost_server_tell_change(struct vhost_server *server)
{
    atomic_store(&server->has_changed, true);
    wake(server);
}

bool vhost_server_is_connected(const struct vhost_server *server)
{
    return atomic_load(&server->is_connected);
}

uint32_t vhost_server_client_pid(const struct vhost_server *server)
{
    return atomic_load(&server->is_connected) ? atomic_load(&server->client_pid) : 0;
}

void vhost_server_plan_handover(struct vhost_server *server, int depot, uint64_t inode)
{
    server->inode = inode;
    atomic_store(&server->depot, depot);
}

void vhost_server_end(struct vhost_server *server)
{
    unlink(server->path);
    atomic_store(&server->must_end, true);
    wake(server);
}

// --- life --------------------------------------------------------------------------------------

static void server_close(struct vhost_server *server)
{
    if (server->wake >= 0)
        close(server->wake);
    free(server);
}

int vhost_server_start(const struct vhost_server_config *config, struct vhost_server **out)
{
    struct vhost_server *server = calloc(1, sizeof(*server));
    if (server == NULL)
        return -ENOMEM;
    server->config = *config;
    server->depot = -1;
    server->inherited = (struct vhost_handover){.socket = -1, .messages = -1};
    if (config->inherited != NULL)
        server->inherited = *config->inherited;
    server->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    server->listener = local_socket_listen_for(config->path, 1, config->access);
    int result = server->wake < 0 ? -errno : server->listener < 0 ? server->listener : 0;
    if (result == 0) {
        snprintf(server->path, sizeof(server->path), "%s", config->path);
        *out = server; // a front end may come, and be cut off, at once
        result = -pthread_create(&server->thread, NULL, run, server);
        if (result != 0)
            unlink(server->path);
        else if (config->inherited != NULL)
            config->inherited->socket = config->inherited->messages = -1;
    }
    if (result != 0) {
        if (server->listener >= 0)
            close(server->listener);
        server_close(server);
        *out = NULL;
    }
    return result;
}

void vhost_server_free(struct vhost_server *server)
{
    pthread_join(server->thread, NULL);
    server_close(server);
}
