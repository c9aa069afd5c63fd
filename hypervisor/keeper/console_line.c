// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/console_line.h"

#include <errno.h>
#include <event2/event.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/local_socket.h"

static void drop_client(struct console_line *line)
{
    if (line->client < 0)
        return;
    event_free(line->types);
    close(line->client);
    line->client = -1;
}

static void keep(struct console_line *line, const uint8_t *bytes, size_t count)
{
    size_t over = line->kept_count + count > CONSOLE_KEPT_BYTES
                      ? line->kept_count + count - CONSOLE_KEPT_BYTES
                      : 0;
    memmove(line->kept, line->kept + over, line->kept_count - over);
    memcpy(line->kept + line->kept_count - over, bytes, count);
    line->kept_count += count - over;
}

static void on_said(int machine, short what, void *context)
{
    struct console_line *line = context;
    uint8_t bytes[4096];
    (void)what;
    ssize_t count = recv(machine, bytes, sizeof(bytes), MSG_DONTWAIT);
    if (count <= 0)
        return;
    keep(line, bytes, (size_t)count);
    if (line->client >= 0)
        send(line->client, bytes, (size_t)count, MSG_DONTWAIT | MSG_NOSIGNAL);
}

// The bytes stay with the client until the machine has taken them.
static void on_typed(int client, short what, void *context)
{
    struct console_line *line = context;
    uint8_t bytes[256];
    (void)what;
    ssize_t count = recv(client, bytes, sizeof(bytes), MSG_DONTWAIT | MSG_PEEK);
    if (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR)) {
        drop_client(line);
        return;
    }
    ssize_t taken =
        count > 0 ? send(line->machine, bytes, (size_t)count, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
    if (taken > 0)
        recv(client, bytes, (size_t)taken, MSG_DONTWAIT);
    if (taken < 0 && errno == EAGAIN)
        CHECK(event_del(line->types) == 0 && event_add(line->takes, NULL) == 0);
}

static void on_taken(int machine, short what, void *context)
{
    struct console_line *line = context;
    (void)machine, (void)what;
    if (line->client >= 0)
        CHECK(event_add(line->types, NULL) == 0);
}

static struct event *watch(struct console_line *line, int file, event_callback_fn call)
{
    struct event *event = event_new(line->base, file, EV_READ | EV_PERSIST, call, line);
    CHECK(event != NULL && event_add(event, NULL) == 0);
    return event;
}

// Who came before has to go.
static void on_client(int listener, short what, void *context)
{
    struct console_line *line = context;
    (void)what;
    int client = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    if (client < 0)
        return;
    drop_client(line);
    line->client = client;
    line->types = watch(line, client, on_typed);
    send(client, line->kept, line->kept_count, MSG_DONTWAIT | MSG_NOSIGNAL);
}

int console_line_open(struct console_line *line, struct event_base *base, const char *path)
{
    int pair[2];
    *line =
        (struct console_line){.base = base, .client = -1, .listener = local_socket_listen(path, 4)};
    if (line->listener < 0)
        return line->listener;
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == 0);
    line->machine = pair[0];
    line->its_end = pair[1];
    line->says = watch(line, line->machine, on_said);
    line->takes = event_new(base, line->machine, EV_WRITE, on_taken, line);
    CHECK(line->takes != NULL);
    line->comes = watch(line, line->listener, on_client);
    return 0;
}

void console_line_close(struct console_line *line, const char *path)
{
    drop_client(line);
    event_free(line->says);
    event_free(line->comes);
    event_free(line->takes);
    close(line->listener);
    close(line->machine);
    close(line->its_end);
    unlink(path);
}
