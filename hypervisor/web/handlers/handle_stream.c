// SPDX-License-Identifier: Apache-2.0
// The node's status, and the stream of server-sent events. Neither waits for a volume.
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/caller.h"
#include "hypervisor/web/broker/child.h"
#include "hypervisor/web/broker/inventory_feed.h"
#include "hypervisor/web/broker/query_cache.h"
#include "hypervisor/web/broker/tasks.h"
#include "hypervisor/web/handlers/handlers.h"

struct stream {
    struct request *request;
    struct child follower; // lunfs events --follow
    int events;            // its output, or -1
    char line[16 * 1024];
    size_t line_length;
    struct inventory_feed vms;
};

static struct json_object *make_status(void)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    struct json_object *status = json_object_new_object(), *volumes = json_object_new_array();
    char node[HOST_NAME_MAX + 1];
    state_node_name(node);
    mount_type_list_volumes(&mounts);
    for (size_t i = 0; i < mounts.count; i++) {
        struct json_object *volume = json_append_object(volumes);
        struct mount_health health;
        mount_health_read(mounts.each[i], &health);
        json_add_text(volume, "mount", mounts.each[i]);
        json_add_text(volume, "state", mount_state_name(health.state));
        json_add_text(volume, "reason", health.reason[0] != '\0' ? health.reason : NULL);
    }
    json_add_text(status, "node", node);
    json_add_number(status, "time_ms", (uint64_t)state_time_ms());
    json_object_object_add(status, "volumes", volumes);
    return status;
}

void handle_status(struct request *request)
{
    request_reply_json(request, 200, make_status(), NULL);
}

// --- the stream ----------------------------------------------------------------------------------

static bool send_line(struct stream *stream, const char *name, const char *data, size_t length)
{
    int channel = stream->request->channel;
    TEXT(head, 32);
    text_add(&head, "event: %s\ndata: ", name);
    return channel_write(channel, head.bytes, head.length) &&
           channel_write(channel, data, length) && channel_write(channel, "\n\n", 2);
}

// Releases `value`, which may be NULL.
static bool send_value(struct stream *stream, const char *name, struct json_object *value)
{
    if (value == NULL)
        return true;
    CLEANUP_FREE char *text = members_to_text(value);
    json_object_put(value);
    return send_line(stream, name, text, strlen(text));
}

static bool send_tasks(struct stream *stream, int watch)
{
    _Alignas(struct inotify_event) char bytes[4096];
    ssize_t count = read(watch, bytes, sizeof(bytes));
    for (ssize_t at = 0; at < count;) {
        const struct inotify_event *change = (const void *)(bytes + at);
        if (change->len > 0 &&
            !send_value(stream, "task", task_read_for(&stream->request->caller, change->name)))
            return false;
        at += (ssize_t)(sizeof(*change) + change->len);
    }
    return true;
}

static void stop_following(struct stream *stream)
{
    child_release(&stream->follower);
    cleanup_close_descriptor(&stream->events);
    stream->events = -1;
    stream->line_length = 0;
}

static void follow(struct stream *stream)
{
    CLEANUP_CLI_REQUEST struct cli_request call = {.name = "lunfs events"};
    TEXT(ignored, 1); // it is tried again
    int ends[2];
    if (stream->events >= 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return;
    cli_request_add(&call, "follow", NULL);
    cli_request_add(&call, "json", NULL);
    cli_request_add(&call, "last", "0");
    stream->events = ends[0];
    if (!web_child_start(&stream->follower, stream->request, &call, ends[1], -1, &ignored))
        stop_following(stream);
    close(ends[1]);
}

// A client that hears of a fence asks for the hosts next, and must not get an earlier reply.
static void outdate_replies(struct json_object *event)
{
    if (json_string(event, "vm") == NULL && strncmp(json_text(event, "kind"), "web.", 4) != 0)
        query_cache_invalidate();
}

static bool send_events(struct stream *stream)
{
    ssize_t count = read(stream->events, stream->line + stream->line_length,
                         sizeof(stream->line) - stream->line_length);
    if (count <= 0) {
        stop_following(stream);
        return true;
    }
    stream->line_length += (size_t)count;
    for (;;) {
        const char *end = memchr(stream->line, '\n', stream->line_length);
        if (end == NULL)
            return true;
        size_t length = (size_t)(end - stream->line);
        CLEANUP_JSON struct json_object *event =
            members_parse(stream->line, length, WEB_BODY_DEPTH, NULL);
        outdate_replies(event);
        if (access_sees_event(&stream->request->caller, event) &&
            !send_line(stream, "event", stream->line, length))
            return false;
        stream->line_length -= length + 1;
        memmove(stream->line, end + 1, stream->line_length);
    }
}

static struct json_object *make_roles(const struct caller *caller)
{
    struct json_object *roles = json_object_new_object();
    json_add_text(roles, "role", role_name(caller->role));
    access_describe(caller, roles);
    return roles;
}

// False if the caller may no longer have the stream, or has gone.
static bool check_caller(struct stream *stream)
{
    CLEANUP_JSON struct json_object *before = make_roles(&stream->request->caller);
    if (!caller_is_still_allowed(stream->request))
        return false;
    CLEANUP_JSON struct json_object *now = make_roles(&stream->request->caller);
    return json_object_equal(before, now) || send_value(stream, "roles", json_object_get(now));
}

static void serve(struct stream *stream, int watch)
{
    for (int64_t next_ms = 0;;) {
        if (state_clock_ms() >= next_ms) {
            follow(stream);
            if (!check_caller(stream) || !send_value(stream, "status", make_status()))
                return;
            next_ms = state_clock_ms() + CALLER_CHECK_MS;
        }
        struct pollfd files[] = {{stream->request->channel, POLLIN, 0},
                                 {watch, POLLIN, 0},
                                 {stream->events, POLLIN, 0},
                                 {stream->vms.descriptor, POLLIN, 0}};
        int64_t left_ms = next_ms - state_clock_ms();
        if (poll(files, 4, left_ms > 0 ? (int)left_ms : 0) <= 0)
            continue;
        if (files[0].revents != 0 || (files[1].revents != 0 && !send_tasks(stream, watch)) ||
            (files[2].revents != 0 && !send_events(stream)))
            return;
        if (files[3].revents != 0 &&
            !send_value(stream, "vms", inventory_feed_read(&stream->vms, &stream->request->caller)))
            return;
    }
}

void handle_stream(struct request *request)
{
    struct stream stream = {.request = request, .events = -1, .vms.descriptor = -1};
    CLEANUP_CLOSE int watch = inotify_init1(IN_CLOEXEC);
    if (watch < 0 || inotify_add_watch(watch, STATE_TASKS, IN_MOVED_TO) < 0) {
        request_refuse(request, 503, "cannot watch the tasks: %s", strerror(errno));
        return;
    }
    if (json_object_object_get_ex(request->values, "vms", NULL) &&
        !inventory_feed_open(&stream.vms))
        request_refuse(request, 503, "cannot watch the VMs: %s", strerror(errno));
    else if (request_reply_head(request, 200, "text/event-stream", -1, NULL))
        serve(&stream, watch);
    inventory_feed_close(&stream.vms);
    stop_following(&stream);
}
