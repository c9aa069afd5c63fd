// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/control_socket.h"

#include <errno.h>
#include <event2/event.h>
#include <json-c/json.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/side_loop.h"

// A client awaits that while `handle` has its request. Its socket is not read then, nor while the
// request is queued, so a client may send its last request and shut its end down.
enum { HANDLED = CONTROL_SOCKET_QUEUED + 1, ABANDONED_MS = 1000 };

struct client {
    struct control_socket *control;
    int descriptor; // -1: entry unused
    uint64_t number;
    struct event *readable;
    bool is_ready;          // has named its capabilities
    bool is_over;           // will be dropped by the loop
    int awaited;            // 0: nothing; else its request is being carried out
    struct json_object *id; // of that request
    uint64_t queued_ms;     // CLOCK_MONOTONIC, when that was queued; 0: it is not
    size_t received;
    char bytes[QMP_REQUEST_BYTES_MAX];
};

struct control_socket {
    struct control_socket_config config;
    char path[PATH_MAX];
    int listener;
    struct event *comes;
    uint64_t last_number;
    const struct client *caller;
    struct client clients[CONTROL_SOCKET_CLIENTS_MAX];
};

// --- what they are told --------------------------------------------------------------------------

static void drop(struct client *client)
{
    event_free(client->readable);
    close(client->descriptor);
    json_object_put(client->id);
    client->id = NULL;
    client->descriptor = -1;
}

static void end(struct client *client)
{
    client->is_over = true;
    event_active(client->readable, EV_READ, 0);
}

static void tell(struct client *client, struct json_object *message)
{
    CLEANUP_FREE char *text = escape_json(json_object_to_json_string_ext(
        message, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
    size_t length = strlen(text);
    struct iovec parts[] = {{text, length}, {(char *)"\r\n", 2}};
    struct msghdr line = {.msg_iov = parts, .msg_iovlen = 2};
    ssize_t sent = sendmsg(client->descriptor, &line, MSG_DONTWAIT | MSG_NOSIGNAL);
    json_object_put(message);
    if (sent != (ssize_t)length + 2)
        end(client);
}

// --- what they want ------------------------------------------------------------------------------

static void refuse(struct client *client, const struct qmp_request *request, int error,
                   const char *why)
{
    const char *class = error == -ENOSYS ? "CommandNotFound" : "GenericError";
    int fallback = error == -ENOSYS || error == -EINVAL ? CODE_REQUEST : CODE_REFUSED;
    tell(client, qmp_error(class, code_of_number((uint64_t)-error, fallback), why, request->id));
}

static int handle(struct client *client, const struct qmp_request *request,
                  struct json_object **result, const char **why)
{
    struct control_socket *control = client->control;
    client->awaited = HANDLED;
    control->caller = client;
    int status = control->config.handle(control->config.context, request, result, why);
    if (status != CONTROL_SOCKET_QUEUED)
        client->queued_ms = 0;
    else if (client->queued_ms == 0)
        client->queued_ms = clock_now_ms(CLOCK_MONOTONIC);
    return status;
}

static bool is_put_off(const struct client *client)
{
    return client->awaited == CONTROL_SOCKET_LATER || client->awaited == CONTROL_SOCKET_QUEUED;
}

static void carry_out(struct client *client, const struct qmp_request *request)
{
    struct json_object *result = NULL;
    const char *why = "the command failed";
    bool is_first = strcmp(request->command, "qmp_capabilities") == 0;
    if (is_first != !client->is_ready) {
        refuse(client, request, -ENOSYS,
               is_first ? "capabilities negotiation is already complete"
                        : "send qmp_capabilities before any other command");
        return;
    }
    client->is_ready = true;
    int status = is_first ? 0 : handle(client, request, &result, &why);
    client->awaited = status > 0 ? status : 0;
    if (status != 0)
        json_object_put(result); // a command may fail after it has built one
    if (status < 0)
        refuse(client, request, status, why);
    else if (status == 0)
        tell(client, qmp_return(result, request->id));
    else if (!is_put_off(client))
        client->id = json_object_get(request->id);
}

// False: the next one is not there yet, or must wait.
static bool take_request(struct client *client)
{
    struct qmp_request request;
    const char *why;
    if (client->is_over || client->awaited != 0 || client->received == 0)
        return false;
    int taken = qmp_take(client->bytes, client->received, &request, &why);
    if (taken < 0 || (taken == 0 && client->received == sizeof(client->bytes))) {
        tell(client, qmp_error("GenericError", CODE_REQUEST,
                               taken < 0 ? "invalid JSON" : "the request is too long", NULL));
        end(client);
    }
    if (taken <= 0)
        return false;
    if (request.command != NULL)
        carry_out(client, &request);
    else
        refuse(client, &request, -EINVAL, why);
    qmp_request_deinit(&request);
    if (is_put_off(client))
        return false;
    client->received -= (size_t)taken;
    memmove(client->bytes, client->bytes + taken, client->received);
    return true;
}

// While a request is carried out the next ones stay in the socket once our buffer is full.
static void go_on(struct client *client)
{
    while (take_request(client))
        continue;
    if (client->is_over)
        end(client);
    else if (client->received < sizeof(client->bytes) && client->awaited != CONTROL_SOCKET_QUEUED)
        event_add(client->readable, NULL);
    else
        event_del(client->readable);
}

static void on_readable(int descriptor, short what, void *context)
{
    struct client *client = context;
    (void)what;
    if (client->awaited == HANDLED) {
        event_del(client->readable);
        return;
    }
    ssize_t got = client->is_over ? 0
                                  : recv(descriptor, client->bytes + client->received,
                                         sizeof(client->bytes) - client->received, MSG_DONTWAIT);
    if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) {
        const struct control_socket_config *config = &client->control->config;
        drop(client);
        if (config->hear_leave != NULL)
            config->hear_leave(config->context, client->number);
        return;
    }
    client->received += got > 0 ? (size_t)got : 0;
    go_on(client);
}

static bool answer_waiters(struct control_socket *control, int awaited, struct json_object *result,
                           int code, const char *why)
{
    bool was_awaited = false;
    side_loop_enter(control->config.loop);
    for (unsigned i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++) {
        struct client *client = &control->clients[i];
        if (client->descriptor < 0 || client->awaited == 0 ||
            client->awaited >= CONTROL_SOCKET_LATER || (awaited != 0 && client->awaited != awaited))
            continue;
        tell(client, why == NULL ? qmp_return(json_object_get(result), client->id)
                                 : qmp_error("GenericError", code, why, client->id));
        json_object_put(client->id);
        client->id = NULL;
        client->awaited = 0;
        was_awaited = true;
        go_on(client);
    }
    side_loop_leave(control->config.loop);
    return was_awaited;
}

bool control_socket_settle(struct control_socket *control, int awaited)
{
    return answer_waiters(control, awaited, NULL, CODE_NONE, NULL);
}

bool control_socket_answer(struct control_socket *control, int awaited, struct json_object *result)
{
    return answer_waiters(control, awaited, result, CODE_NONE, NULL);
}

bool control_socket_fail(struct control_socket *control, int awaited, int code, const char *why)
{
    return answer_waiters(control, awaited, NULL, code, why);
}

// A command that its user has given up must not take effect minutes later.
static bool is_abandoned(const struct client *client)
{
    return client->queued_ms != 0 &&
           clock_now_ms(CLOCK_MONOTONIC) - client->queued_ms >= ABANDONED_MS &&
           poll(&(struct pollfd){.fd = client->descriptor}, 1, 0) > 0;
}

static void offer(struct control_socket *control, int awaited)
{
    side_loop_enter(control->config.loop);
    for (unsigned i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++) {
        struct client *client = &control->clients[i];
        if (client->descriptor < 0 || client->awaited != awaited)
            continue;
        client->awaited = 0;
        client->is_over |= is_abandoned(client);
        go_on(client);
    }
    side_loop_leave(control->config.loop);
}

void control_socket_resume(struct control_socket *control)
{
    offer(control, CONTROL_SOCKET_LATER);
}

void control_socket_offer_queued(struct control_socket *control)
{
    offer(control, CONTROL_SOCKET_QUEUED);
}

uint64_t control_socket_get_waited_ms(const struct control_socket *control)
{
    uint64_t queued_ms = control->caller->queued_ms;
    return queued_ms != 0 ? clock_now_ms(CLOCK_MONOTONIC) - queued_ms : 0;
}

unsigned control_socket_count_queued(const struct control_socket *control)
{
    unsigned count = 0;
    for (unsigned i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++)
        count += control->clients[i].descriptor >= 0 &&
                 control->clients[i].awaited == CONTROL_SOCKET_QUEUED;
    return count;
}

uint64_t control_socket_get_caller(const struct control_socket *control)
{
    return control->caller->number;
}

void control_socket_announce(struct control_socket *control, const char *event,
                             struct json_object *data)
{
    struct timespec now = clock_now(CLOCK_REALTIME);
    struct json_object *message = qmp_event(event, data, now);
    side_loop_enter(control->config.loop);
    for (unsigned i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++) {
        if (control->clients[i].descriptor >= 0 && control->clients[i].is_ready)
            tell(&control->clients[i], json_object_get(message));
    }
    side_loop_leave(control->config.loop);
    json_object_put(message);
}

// --- life ----------------------------------------------------------------------------------------

static void on_client(int listener, short what, void *context)
{
    struct control_socket *control = context;
    struct client *client = control->clients;
    (void)what;
    int descriptor = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    if (descriptor < 0)
        return;
    while (client < control->clients + CONTROL_SOCKET_CLIENTS_MAX && client->descriptor >= 0)
        client++;
    if (client == control->clients + CONTROL_SOCKET_CLIENTS_MAX ||
        !local_socket_is_root(descriptor)) {
        close(descriptor);
        return;
    }
    client->descriptor = descriptor;
    client->number = ++control->last_number;
    client->received = 0;
    client->awaited = 0;
    client->queued_ms = 0;
    client->is_ready = client->is_over = false;
    client->readable =
        event_new(control->config.base, descriptor, EV_READ | EV_PERSIST, on_readable, client);
    CHECK(client->readable != NULL && event_add(client->readable, NULL) == 0);
    tell(client, qmp_greeting());
}

int control_socket_open(const struct control_socket_config *config, struct control_socket **out)
{
    // A client that has given up on a busy supervisor stays in the queue.
    int listener = local_socket_listen(config->path, SOMAXCONN);
    if (listener < 0)
        return listener;
    struct control_socket *control = memory_new(sizeof(*control));
    control->config = *config;
    control->listener = listener;
    text_copy(control->path, sizeof(control->path), config->path);
    for (unsigned i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++) { // leaves their buffers untouched
        control->clients[i].control = control;
        control->clients[i].descriptor = -1;
    }
    control->comes = event_new(config->base, listener, EV_READ | EV_PERSIST, on_client, control);
    CHECK(control->comes != NULL && event_add(control->comes, NULL) == 0);
    *out = control;
    return 0;
}

void control_socket_close(struct control_socket *control)
{
    if (control == NULL)
        return;
    for (unsigned i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++) {
        if (control->clients[i].descriptor >= 0)
            drop(&control->clients[i]);
    }
    event_free(control->comes);
    close(control->listener);
    unlink(control->path);
    free(control);
}
