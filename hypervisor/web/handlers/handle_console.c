// SPDX-License-Identifier: Apache-2.0
// The screen and the serial console of a VM. The front speaks WebSocket; here they are bytes that
// pass between the channel and `lunvm view` or `lunvm console`.
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "hypervisor/web/broker/arguments.h"
#include "hypervisor/web/broker/caller.h"
#include "hypervisor/web/broker/child.h"
#include "hypervisor/web/broker/state.h"
#include "hypervisor/web/handlers/handlers.h"

enum { SCREEN_START_MS = 15000, SCREEN_STEP_MS = 10, SERIAL_START_MS = 500 };

struct direction {
    int from, to;
    char bytes[64 * 1024];
    size_t length, sent;
};

// Never blocks, so that one direction cannot hold up the other. False at the end.
static bool advance(struct direction *way)
{
    ssize_t count = way->sent < way->length
                        ? send(way->to, way->bytes + way->sent, way->length - way->sent,
                               MSG_DONTWAIT | MSG_NOSIGNAL)
                        : recv(way->from, way->bytes, sizeof(way->bytes), MSG_DONTWAIT);
    if (count <= 0)
        return count < 0 && (errno == EAGAIN || errno == EINTR);
    if (way->sent < way->length) {
        way->sent += (size_t)count;
    } else {
        way->length = (size_t)count;
        way->sent = 0;
    }
    return true;
}

static void relay(struct request *request, int peer, const char *what)
{
    struct direction ways[2] = {{.from = request->channel, .to = peer},
                                {.from = peer, .to = request->channel}};
    request_record(request, EVENT_INFO, "vm.console", request->vm, "Opened the %s of %s", what,
                   basename(request->vm));
    if (!request_reply_head(request, 101, NULL, -1, NULL))
        return;
    for (int64_t checked_ms = state_clock_ms();;) {
        struct pollfd files[2];
        for (size_t i = 0; i < 2; i++)
            files[i] = ways[i].sent < ways[i].length ? (struct pollfd){ways[i].to, POLLOUT, 0}
                                                     : (struct pollfd){ways[i].from, POLLIN, 0};
        poll(files, 2, CALLER_CHECK_MS);
        for (size_t i = 0; i < 2; i++) {
            if (files[i].revents != 0 && !advance(&ways[i]))
                return;
        }
        if (state_clock_ms() - checked_ms >= CALLER_CHECK_MS) {
            if (!caller_is_still_allowed(request))
                return;
            checked_ms = state_clock_ms();
        }
    }
}

// `socket` may be NULL. On false it has refused the request.
static bool start(struct request *request, struct child *child, const char *socket, int stream)
{
    ARGUMENTS(arguments);
    TEXT(why, PATH_MAX);
    if (socket != NULL)
        cli_request_add(&arguments.call, "socket", socket);
    return arguments_build(request, NULL, &arguments) &&
           (web_child_start(child, request, &arguments.call, stream, -1, &why) ||
            request_refuse_why(request, 500, &why));
}

static void refuse_for(struct request *request, const struct child *child)
{
    TEXT(why, PATH_MAX);
    web_child_add_failure(child, &why);
    request_refuse_why(request, 409, &why);
}

void handle_screen(struct request *request)
{
    CLEANUP_CHILD struct child child = {0};
    TEXT(path, 100);
    text_add(&path, STATE_SCREENS "/%d", getpid());
    if (!start(request, &child, path.bytes, -1))
        return;
    for (int64_t deadline_ms = state_clock_ms() + SCREEN_START_MS;
         state_clock_ms() < deadline_ms;) {
        if (child_wait(&child, SCREEN_STEP_MS)) {
            refuse_for(request, &child);
            return;
        }
        CLEANUP_CLOSE int screen = local_socket_connect(path.bytes);
        if (screen >= 0) {
            relay(request, screen, "screen");
            return;
        }
    }
    request_refuse(request, 504, "the VM's screen does not respond");
}

void handle_serial(struct request *request)
{
    CLEANUP_CHILD struct child child = {0};
    int ends[2];
    char byte;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        request_refuse(request, 503, "cannot open the console: %s", strerror(errno));
        return;
    }
    CLEANUP_CLOSE int line = ends[0];
    bool is_started = start(request, &child, NULL, ends[1]);
    close(ends[1]);
    if (!is_started)
        return;
    // The command reports no success, and a quiet guest sends nothing.
    poll(&(struct pollfd){line, POLLIN, 0}, 1, SERIAL_START_MS);
    if (recv(line, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0 && child_wait(&child, SERIAL_START_MS))
        refuse_for(request, &child);
    else
        relay(request, line, "serial console");
}
