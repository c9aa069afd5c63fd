// SPDX-License-Identifier: Apache-2.0
// The asking side: a thread passes on what comes and goes, so that its user has a socket like any
// other.
#include "hypervisor/link/far_line.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"
#include "hypervisor/link/far_group.h"

enum { PATIENCE_MS = 10000 };

struct far_end {
    struct far_group group;
    uint32_t node, pid;               // ours
    uint32_t keeper_node, keeper_pid; // 0: it has not answered
    size_t members;                   // 0: the group has not been heard of
    int user;                         // our end of its socket
    bool is_slow;                     // the user does not read
    bool is_over;                     // the other side has hung up
};

// Whoever does not read loses bytes, as on any serial line: corosync would have to keep them.
static void hand_on(struct far_end *end, const void *bytes, size_t count)
{
    struct pollfd user = {end->user, POLLOUT, 0};
    end->is_slow = poll(&user, 1, end->is_slow ? 0 : PATIENCE_MS) <= 0;
    if (!end->is_slow)
        send(end->user, bytes, count, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void on_message(cpg_handle_t handle, const struct cpg_name *name, uint32_t node,
                       uint32_t pid, void *bytes, size_t count)
{
    struct far_end *end = far_group_context(handle);
    struct far_message message;
    (void)name;
    if (count < sizeof(message))
        return;
    memcpy(&message, bytes, sizeof(message));
    if (message.node != end->node || message.pid != end->pid)
        return;
    end->keeper_node = node;
    end->keeper_pid = pid;
    if (message.kind == FAR_HANG_UP)
        end->is_over = true;
    if (message.kind == FAR_ANSWER)
        hand_on(end, (const char *)bytes + sizeof(message), count - sizeof(message));
}

static void on_members(cpg_handle_t handle, const struct cpg_name *name,
                       const struct cpg_address *members, size_t member_count,
                       const struct cpg_address *left, size_t left_count,
                       const struct cpg_address *joined, size_t joined_count)
{
    struct far_end *end = far_group_context(handle);
    (void)name, (void)members, (void)joined, (void)joined_count;
    end->members = member_count;
    for (size_t i = 0; i < left_count; i++) {
        if (left[i].nodeid == end->keeper_node && left[i].pid == end->keeper_pid)
            end->is_over = true;
    }
}

// False: nothing more will come from the user.
static bool pass_on(const struct far_end *end)
{
    const struct far_message bytes = {.kind = FAR_BYTES}, close = {.kind = FAR_CLOSE};
    ssize_t count = far_group_pass_on(&end->group, &bytes, end->user);
    if (count > 0 || count == -EAGAIN || count == -EINTR)
        return true;
    far_group_send(&end->group, &close, NULL, 0);
    return false;
}

static void *pass(void *argument)
{
    struct far_end *end = argument;
    bool is_asking = true;
    while (!end->is_over) {
        struct pollfd files[] = {{end->group.file, POLLIN, 0},
                                 {end->user, is_asking ? POLLIN : 0, 0}};
        if (poll(files, 2, -1) < 0)
            continue;
        if (files[0].revents != 0 && !far_group_dispatch(&end->group))
            break;
        if (is_asking && files[1].revents != 0)
            is_asking = pass_on(end);
        else if ((files[1].revents & POLLHUP) != 0)
            break;
    }
    far_group_leave(&end->group);
    close(end->user);
    free(end);
    return NULL;
}

static bool hears(struct far_end *end)
{
    struct pollfd file = {end->group.file, POLLIN, 0};
    return poll(&file, 1, PATIENCE_MS) > 0 && far_group_dispatch(&end->group);
}

// Others that ask may be in the group, too, and the keeper may go at any time: only its answer
// shows it.
static bool finds_keeper(struct far_end *end, const char *name)
{
    const struct far_message message = {.kind = FAR_OPEN};
    while (end->members == 0) {
        if (!hears(end))
            return false;
    }
    if (end->members == 1 || !far_group_send(&end->group, &message, name, strlen(name)))
        return false;
    while (end->keeper_pid == 0 && end->members > 1) {
        if (!hears(end))
            return false;
    }
    return end->keeper_pid != 0;
}

static int connect_to(struct far_end *end, const char *name)
{
    pthread_t thread;
    int pair[2];
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == 0);
    end->user = pair[0];
    if (!finds_keeper(end, name)) {
        close(pair[0]);
        close(pair[1]);
        return -ENOTCONN;
    }
    CHECK(pthread_create(&thread, NULL, pass, end) == 0);
    pthread_detach(thread);
    return pair[1];
}

int far_line_open(const char *group, const char *name)
{
    cpg_callbacks_t callbacks = {.cpg_deliver_fn = on_message, .cpg_confchg_fn = on_members};
    struct far_end *end = memory_new(sizeof(*end));
    end->pid = (uint32_t)getpid();
    if (!far_group_join(&end->group, group, &callbacks, end)) {
        free(end);
        return -EHOSTUNREACH;
    }
    int user =
        cpg_local_get(end->group.handle, &end->node) == CS_OK ? connect_to(end, name) : -ENOTCONN;
    if (user < 0) {
        far_group_leave(&end->group);
        free(end);
    }
    return user;
}
