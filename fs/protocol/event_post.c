// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/event_post.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/control_protocol.h"
#include "fs/protocol/run_lock.h"

enum { PATIENCE_MS = 1000 };

const char *event_level_name(enum event_level level)
{
    return level == EVENT_ERROR ? "error" : level == EVENT_WARNING ? "warning" : "info";
}

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

void event_post_add_user(struct text *text)
{
    const char *name = NULL;
    char buffer[1024];
    struct passwd entry, *found = NULL;
    if (geteuid() == 0) {
        name = variable(EVENT_USER_VARIABLE);
        name = name != NULL ? name : variable("SUDO_USER");
        name = name != NULL ? name : "root";
    } else if (getpwuid_r(geteuid(), &entry, buffer, sizeof(buffer), &found) == 0 && found) {
        name = found->pw_name;
    }
    if (name != NULL)
        text_add(text, "%s", name);
    else
        text_add(text, "uid %u", (unsigned)geteuid());
}

// The request must stay below the daemon's limit, whatever the caller passes.
static void add_member(struct json_object *object, const char *name, const char *text)
{
    char cut[EVENT_MESSAGE_BYTES];
    if (text == NULL || text[0] == '\0')
        return;
    text_copy(cut, sizeof(cut), text);
    json_add_text(object, name, cut);
}

// With its own id and time, the event is the same on each volume, however late it arrives there.
static struct json_object *request_of(const struct event_post *event)
{
    struct json_object *request = json_object_new_object(), *arguments = json_object_new_object();
    TEXT(user, EVENT_NAME_BYTES);
    event_post_add_user(&user);
    uint64_t id;
    if (getrandom(&id, sizeof(id), GRND_NONBLOCK) == sizeof(id))
        json_add_number(arguments, "id", id);
    json_add_number(arguments, "time_ms", clock_now_ms(CLOCK_REALTIME));
    add_member(arguments, "kind", event->kind);
    add_member(arguments, "level", event_level_name(event->level));
    add_member(arguments, "message", event->message);
    add_member(arguments, "vm", event->vm);
    add_member(arguments, "vm_id", event->vm_id);
    add_member(arguments, "user", event->user != NULL ? event->user : user.bytes);
    add_member(arguments, "origin",
               event->origin != NULL ? event->origin : variable(EVENT_ORIGIN_VARIABLE));
    json_add_text(request, "verb", "event-post");
    json_object_object_add(request, "arguments", arguments);
    return request;
}

static void leave_for_worker(const char *control_socket, const struct iovec line[2])
{
    struct stat status;
    TEXT(path, 2 * RUN_PATH_BYTES);
    text_add(&path, "%s" EVENT_POSTED_SUFFIX, control_socket);
    CLEANUP_CLOSE int file =
        open(path.bytes, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (file >= 0 && fstat(file, &status) == 0 && status.st_size < EVENT_POSTED_BYTES_MAX &&
        writev(file, line, 2) < 0)
        return;
}

// Not through control_client_call, which waits for five seconds, and without limit for a daemon
// whose backlog is full. A daemon that is only slow takes the request later.
static void deliver(const char *control_socket, const char *request, int64_t deadline_ms)
{
    char reply;
    struct iovec line[2] = {{(char *)request, strlen(request)}, {(char *)"\n", 1}};
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    text_copy(address.sun_path, sizeof(address.sun_path), control_socket);
    CLEANUP_CLOSE int descriptor = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool is_taken =
        descriptor >= 0 && connect(descriptor, (struct sockaddr *)&address, sizeof(address)) == 0 &&
        sendmsg(descriptor, &(struct msghdr){.msg_iov = line, .msg_iovlen = 2}, MSG_NOSIGNAL) > 0;
    int64_t left_ms = deadline_ms - (int64_t)clock_now_ms(CLOCK_MONOTONIC);
    struct pollfd readable = {.fd = descriptor, .events = POLLIN};
    if (is_taken && poll(&readable, 1, left_ms > 0 ? (int)left_ms : 0) > 0)
        is_taken = recv(descriptor, &reply, 1, 0) == 1;
    if (!is_taken)
        leave_for_worker(control_socket, line);
}

bool event_post_has_volume(const char *path)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    return paths_find_holder(&volumes, path) != NULL;
}

void event_post(const char *path, const struct event_post *event)
{
    int saved_errno = errno;
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (geteuid() != 0)
        return;
    mount_type_list_volumes(&volumes);
    struct json_object *request = request_of(event);
    const char *line = json_object_to_json_string_ext(request, JSON_C_TO_STRING_PLAIN);
    const char *holder = path != NULL ? paths_find_holder(&volumes, path) : NULL;
    int64_t deadline_ms = (int64_t)clock_now_ms(CLOCK_MONOTONIC) + PATIENCE_MS;
    for (size_t i = 0; i < volumes.count; i++) {
        uint8_t volume_id[16];
        char control_socket[RUN_PATH_BYTES];
        if ((path != NULL && volumes.each[i] != holder) ||
            !run_lock_find(volumes.each[i], volume_id))
            continue;
        run_path(volume_id, CONTROL_SOCKET_SUFFIX, control_socket);
        deliver(control_socket, line, deadline_ms);
    }
    json_object_put(request);
    errno = saved_errno;
}

void event_post_to_socket(const char *control_socket, const struct event_post *event)
{
    int saved_errno = errno;
    struct json_object *request = request_of(event);
    deliver(control_socket, json_object_to_json_string_ext(request, JSON_C_TO_STRING_PLAIN),
            (int64_t)clock_now_ms(CLOCK_MONOTONIC) + PATIENCE_MS);
    json_object_put(request);
    errno = saved_errno;
}
