// SPDX-License-Identifier: Apache-2.0
// The keeper's side: a connection to one of its own sockets for each process that has asked.
#include <errno.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/local_socket.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/link/far_group.h"

enum { TYPED_BYTES_MAX = 1 << 20, AGAIN_US = 10000 };

struct line {
    struct far_lines *lines;
    uint32_t node, pid; // who has it
    int local;          // -1: entry unused
    struct event *readable, *writable;
    struct evbuffer *typed; // what `local` has not taken yet
    bool is_closing;        // nothing comes after that
};

struct far_lines {
    struct far_group group;
    struct event_base *base;
    struct event *news, *loss, *again;
    struct evbuffer *owed; // the bare messages that corosync has not taken yet
    char folder[108];
    struct line each[FAR_LINES_MAX];
};

// --- lines ---------------------------------------------------------------------------------------

static struct line *find(struct far_lines *lines, uint32_t node, uint32_t pid)
{
    for (unsigned i = 0; i < FAR_LINES_MAX; i++) {
        struct line *line = &lines->each[i];
        if (line->local >= 0 && line->node == node && line->pid == pid)
            return line;
    }
    return NULL;
}

static void drop(struct line *line)
{
    event_free(line->readable);
    event_free(line->writable);
    evbuffer_free(line->typed);
    close(line->local);
    line->local = -1;
}

static void send_owed(int none, short what, void *context)
{
    struct far_lines *lines = context;
    struct far_message message;
    (void)none, (void)what;
    while (evbuffer_copyout(lines->owed, &message, sizeof(message)) > 0 &&
           far_group_offer(&lines->group, &message) != -EAGAIN)
        evbuffer_drain(lines->owed, sizeof(message));
    if (evbuffer_get_length(lines->owed) > 0)
        CHECK(evtimer_add(lines->again, &(struct timeval){.tv_usec = AGAIN_US}) == 0);
}

static void answer(struct far_lines *lines, enum far_kind kind, uint32_t node, uint32_t pid)
{
    const struct far_message message = {kind, node, pid};
    CHECK(evbuffer_add(lines->owed, &message, sizeof(message)) == 0);
    send_owed(-1, 0, lines);
}

static ssize_t pass_on(const struct line *line)
{
    const struct far_message message = {FAR_ANSWER, line->node, line->pid};
    return far_group_pass_on(&line->lines->group, &message, line->local);
}

static void hang_up(struct line *line)
{
    answer(line->lines, FAR_HANG_UP, line->node, line->pid);
    drop(line);
}

static void on_local(int local, short what, void *context)
{
    struct line *line = context;
    (void)local, (void)what;
    ssize_t count = pass_on(line);
    if (count <= 0 && count != -EAGAIN && count != -EINTR)
        hang_up(line);
}

// False: nothing reads any more. evbuffer_write would then raise SIGPIPE.
static bool deliver(struct line *line)
{
    size_t length = evbuffer_get_contiguous_space(line->typed);
    ssize_t count = send(line->local, evbuffer_pullup(line->typed, (ssize_t)length), length,
                         MSG_DONTWAIT | MSG_NOSIGNAL);
    return count >= 0 ? evbuffer_drain(line->typed, (size_t)count) == 0
                      : errno == EAGAIN || errno == EINTR;
}

static void on_writable(int local, short what, void *context)
{
    struct line *line = context;
    (void)what;
    bool is_broken = evbuffer_get_length(line->typed) > 0 && !deliver(line);
    if (!is_broken && evbuffer_get_length(line->typed) > 0)
        CHECK(event_add(line->writable, NULL) == 0);
    else if (line->is_closing)
        shutdown(local, SHUT_WR);
}

static void type(struct line *line, const char *bytes, size_t count)
{
    if (evbuffer_get_length(line->typed) + count > TYPED_BYTES_MAX) {
        hang_up(line);
        return;
    }
    CHECK(evbuffer_add(line->typed, bytes, count) == 0 && event_add(line->writable, NULL) == 0);
}

// Only a socket of the folder: a name has no slash. This process may be its listener, so it
// must not wait.
static int connect_to(const struct far_lines *lines, const char *name, size_t length)
{
    TEXT(path, 200);
    if (length == 0 || length > 20 || memchr(name, '/', length) != NULL)
        return -EINVAL;
    text_add(&path, "%s/%.*s", lines->folder, (int)length, name);
    return local_socket_connect_at_once(path.bytes);
}

static void open_line(struct far_lines *lines, uint32_t node, uint32_t pid, const char *name,
                      size_t length)
{
    struct line *line = lines->each;
    while (line < lines->each + FAR_LINES_MAX && line->local >= 0)
        line++;
    int local = line < lines->each + FAR_LINES_MAX ? connect_to(lines, name, length) : -EMFILE;
    if (local < 0) {
        answer(lines, FAR_HANG_UP, node, pid);
        return;
    }
    *line = (struct line){
        .lines = lines, .node = node, .pid = pid, .local = local, .typed = evbuffer_new()};
    line->readable = event_new(lines->base, local, EV_READ | EV_PERSIST, on_local, line);
    line->writable = event_new(lines->base, local, EV_WRITE, on_writable, line);
    CHECK(line->typed != NULL && line->readable != NULL && line->writable != NULL &&
          event_add(line->readable, NULL) == 0);
    answer(lines, FAR_ANSWER, node, pid); // so that it knows who we are
}

// --- the group -----------------------------------------------------------------------------------

static void on_message(cpg_handle_t handle, const struct cpg_name *name, uint32_t node,
                       uint32_t pid, void *bytes, size_t count)
{
    struct far_lines *lines = far_group_context(handle);
    struct far_message message;
    (void)name;
    if (count < sizeof(message))
        return;
    memcpy(&message, bytes, sizeof(message));
    const char *rest = (const char *)bytes + sizeof(message);
    size_t length = count - sizeof(message);
    struct line *line = find(lines, node, pid);
    if (message.kind == FAR_OPEN && line == NULL)
        open_line(lines, node, pid, rest, length);
    if (message.kind == FAR_BYTES && line != NULL)
        type(line, rest, length);
    if (message.kind == FAR_CLOSE && line != NULL) {
        line->is_closing = true;
        type(line, NULL, 0);
    }
}

static void on_members(cpg_handle_t handle, const struct cpg_name *name,
                       const struct cpg_address *members, size_t member_count,
                       const struct cpg_address *left, size_t left_count,
                       const struct cpg_address *joined, size_t joined_count)
{
    struct far_lines *lines = far_group_context(handle);
    (void)name, (void)members, (void)member_count, (void)joined, (void)joined_count;
    for (size_t i = 0; i < left_count; i++) {
        struct line *line = find(lines, left[i].nodeid, left[i].pid);
        if (line != NULL)
            drop(line);
    }
}

static void on_news(int file, short what, void *context)
{
    struct far_lines *lines = context;
    (void)file, (void)what;
    if (far_group_dispatch(&lines->group))
        return;
    event_del(lines->news);
    if (lines->loss != NULL)
        event_active(lines->loss, EV_TIMEOUT, 0);
}

struct far_lines *far_lines_new(const char *group, const char *folder)
{
    cpg_callbacks_t callbacks = {.cpg_deliver_fn = on_message, .cpg_confchg_fn = on_members};
    struct far_lines *lines = memory_new(sizeof(*lines));
    text_copy(lines->folder, sizeof(lines->folder), folder);
    for (unsigned i = 0; i < FAR_LINES_MAX; i++)
        lines->each[i].local = -1;
    if (!far_group_join(&lines->group, group, &callbacks, lines)) {
        free(lines);
        return NULL;
    }
    return lines;
}

void far_lines_serve(struct far_lines *lines, struct event_base *base, struct event *loss)
{
    lines->base = base;
    lines->loss = loss;
    lines->owed = evbuffer_new();
    lines->again = evtimer_new(base, send_owed, lines);
    lines->news = event_new(base, lines->group.file, EV_READ | EV_PERSIST, on_news, lines);
    CHECK(lines->owed != NULL && lines->again != NULL && lines->news != NULL &&
          event_add(lines->news, NULL) == 0);
}

void far_lines_free(struct far_lines *lines)
{
    if (lines == NULL)
        return;
    for (unsigned i = 0; i < FAR_LINES_MAX; i++) {
        struct line *line = &lines->each[i];
        if (line->local < 0)
            continue;
        while (pass_on(line) > 0) // the last words: that it will end, perhaps
            continue;
        hang_up(line);
    }
    event_free(lines->news);
    event_free(lines->again);
    evbuffer_free(lines->owed); // the other ends see this process leave the group
    far_group_leave(&lines->group);
    free(lines);
}
