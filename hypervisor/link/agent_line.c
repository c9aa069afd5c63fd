// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/agent_line.h"

#include <errno.h>
#include <event2/event.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"

static void stop_limit(struct agent_line *line)
{
    if (line->limit != NULL)
        event_free(line->limit);
    line->limit = NULL;
}

// A child of the supervisor may have inherited the descriptor, and would keep the port taken.
void agent_line_close(struct agent_line *line)
{
    stop_limit(line);
    if (line->readable == NULL)
        return;
    int socket = event_get_fd(line->readable);
    event_free(line->readable);
    line->readable = NULL;
    shutdown(socket, SHUT_RDWR);
    close(socket);
}

static void on_silence(int none, short what, void *context)
{
    struct agent_line *line = context;
    TEXT(why, 200);
    (void)none, (void)what;
    agent_fail_silent(line->is_synced, &why);
    agent_line_close(line);
    line->done(line->context, NULL, &why);
}

static void set_limit(struct agent_line *line, time_t ms)
{
    event_base_update_cache_time(line->base);
    CHECK(evtimer_add(line->limit, &(struct timeval){.tv_sec = ms / 1000}) == 0);
}

static void send_request(struct agent_line *line, const struct text *request, time_t limit_ms)
{
    bool is_sent = line->readable != NULL &&
                   send(event_get_fd(line->readable), request->bytes, request->length,
                        MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)request->length;
    set_limit(line, is_sent ? limit_ms : 0);
}

// What comes before the echo of our number was meant for an earlier client.
static void hear_sync(struct agent_line *line, struct json_object *message)
{
    TEXT(request, 100);
    if (json_signed(message, "return") != line->sync_id)
        return;
    line->is_synced = true;
    text_add(&request, "{\"execute\":\"%s\"}", line->command);
    send_request(line, &request, AGENT_WORK_MS);
}

static void hear_answer(struct agent_line *line, struct json_object *message)
{
    struct json_object *result = json_object_object_get(message, "return");
    struct json_object *error = json_object_object_get(message, "error");
    TEXT(why, 500);
    if (result == NULL && error == NULL)
        return;
    if (result == NULL)
        text_fail(&why, CODE_PROGRAM_FAILED, "%.400s", json_text(error, "desc"));
    stop_limit(line);
    line->done(line->context, result, &why);
}

// False: there is no whole line. `done` may close the line, or ask again.
static bool take_line(struct agent_line *line)
{
    char *end = memchr(line->bytes, '\n', line->received);
    if (end == NULL || line->readable == NULL)
        return false;
    size_t length = (size_t)(end + 1 - line->bytes);
    const char *mark = memrchr(line->bytes, AGENT_MARK, length);
    const char *start = mark != NULL ? mark + 1 : line->bytes;
    CLEANUP_JSON struct json_object *message =
        json_parse(start, (size_t)(end + 1 - start), JSON_TOKENER_DEFAULT_DEPTH, 0).value;
    line->received -= length;
    memmove(line->bytes, end + 1, line->received);
    if (line->limit != NULL && line->is_synced)
        hear_answer(line, message);
    else if (line->limit != NULL)
        hear_sync(line, message);
    return true;
}

static void on_readable(int socket, short what, void *context)
{
    struct agent_line *line = context;
    (void)what;
    if (line->received == sizeof(line->bytes)) // no answer that is awaited here is so long
        line->received = 0;
    ssize_t count = recv(socket, line->bytes + line->received, sizeof(line->bytes) - line->received,
                         MSG_DONTWAIT);
    if (count > 0) {
        line->received += (size_t)count;
        while (take_line(line))
            continue;
    } else if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
        if (line->limit != NULL)
            on_silence(-1, 0, line);
        else
            agent_line_close(line);
    }
}

static void connect_agent(struct agent_line *line, const char *path)
{
    int socket = local_socket_connect_at_once(path);
    line->received = 0;
    if (socket < 0)
        return;
    line->readable = event_new(line->base, socket, EV_READ | EV_PERSIST, on_readable, line);
    CHECK(line->readable != NULL && event_add(line->readable, NULL) == 0);
}

// The mark makes the agent forget half a request.
void agent_line_ask(struct agent_line *line, const char *path, const char *command, int sync_ms)
{
    TEXT(request, 100);
    CHECK(line->limit == NULL);
    CHECK(getrandom(&line->sync_id, sizeof(line->sync_id), 0) == sizeof(line->sync_id));
    line->sync_id |= 1U << 30; // so it is no count of file systems
    line->command = command;
    line->is_synced = false;
    line->limit = evtimer_new(line->base, on_silence, line);
    CHECK(line->limit != NULL);
    if (line->readable == NULL)
        connect_agent(line, path);
    text_add(&request, "%c{\"execute\":\"guest-sync-delimited\",\"arguments\":{\"id\":%u}}",
             AGENT_MARK, line->sync_id);
    send_request(line, &request, sync_ms);
}
