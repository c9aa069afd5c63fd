// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/far_group.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/memory.h"

enum { TRIES = 5000, REST_US = 2000, LEAVE_S = 2 };

static bool joins(const struct far_group *group, const char *name)
{
    struct cpg_name group_name;
    cs_error_t result = CS_ERR_TRY_AGAIN;
    group_name.length = (size_t)snprintf(group_name.value, sizeof(group_name.value), "%s", name);
    for (int i = 0; i < TRIES && result == CS_ERR_TRY_AGAIN; i++) {
        result = cpg_join(group->handle, &group_name);
        if (result == CS_ERR_EXIST) // our last line is just ending
            result = CS_ERR_TRY_AGAIN;
        if (result == CS_ERR_TRY_AGAIN)
            usleep(REST_US);
    }
    return result == CS_OK;
}

bool far_group_join(struct far_group *group, const char *name, cpg_callbacks_t *callbacks,
                    void *context)
{
    if (cpg_initialize(&group->handle, callbacks) != CS_OK)
        return false;
    if (cpg_context_set(group->handle, context) == CS_OK &&
        cpg_fd_get(group->handle, &group->file) == CS_OK && joins(group, name))
        return true;
    cpg_finalize(group->handle);
    return false;
}

void *far_group_context(cpg_handle_t handle)
{
    void *context;
    CHECK(cpg_context_get(handle, &context) == CS_OK);
    return context;
}

static void *finalize(void *handle)
{
    cpg_finalize(*(cpg_handle_t *)handle);
    free(handle);
    return NULL;
}

// The library waits for corosync's answer without a limit.
void far_group_leave(struct far_group *group)
{
    cpg_handle_t *handle = memory_new(sizeof(*handle));
    struct timespec limit;
    pthread_t thread;
    *handle = group->handle;
    timespec_get(&limit, TIME_UTC);
    limit.tv_sec += LEAVE_S;
    if (pthread_create(&thread, NULL, finalize, handle) != 0)
        finalize(handle);
    else if (pthread_timedjoin_np(thread, NULL, &limit) != 0)
        pthread_detach(thread);
}

bool far_group_dispatch(const struct far_group *group)
{
    cs_error_t result;
    do {
        result = cpg_dispatch(group->handle, CS_DISPATCH_ONE_NONBLOCKING);
    } while (result == CS_OK);
    return result == CS_ERR_TRY_AGAIN;
}

// libqb announces each message with a byte on the socket, and spins while that is full.
static cs_error_t send_once(const struct far_group *group, const struct far_message *message,
                            const void *bytes, size_t count)
{
    struct iovec parts[] = {{(void *)message, sizeof(*message)}, {(void *)bytes, count}};
    bool is_full = poll(&(struct pollfd){group->file, POLLOUT, 0}, 1, 0) == 0;
    cs_error_t result =
        is_full ? CS_ERR_TRY_AGAIN : cpg_mcast_joined(group->handle, CPG_TYPE_AGREED, parts, 2);
    if (result == CS_ERR_TRY_AGAIN)
        usleep(REST_US);
    return result;
}

bool far_group_send(const struct far_group *group, const struct far_message *message,
                    const void *bytes, size_t count)
{
    cs_error_t result = CS_ERR_TRY_AGAIN;
    for (int i = 0; i < TRIES && result == CS_ERR_TRY_AGAIN; i++)
        result = send_once(group, message, bytes, count);
    return result == CS_OK;
}

static int to_error(cs_error_t result)
{
    return result == CS_OK ? 0 : result == CS_ERR_TRY_AGAIN ? -EAGAIN : -ENOTCONN;
}

int far_group_offer(const struct far_group *group, const struct far_message *message)
{
    return to_error(send_once(group, message, NULL, 0));
}

ssize_t far_group_pass_on(const struct far_group *group, const struct far_message *message,
                          int socket)
{
    uint8_t bytes[FAR_LINE_BYTES_MAX];
    ssize_t count = recv(socket, bytes, sizeof(bytes), MSG_DONTWAIT | MSG_PEEK);
    if (count <= 0)
        return count == 0 ? 0 : -errno;
    cs_error_t result = send_once(group, message, bytes, (size_t)count);
    if (result != CS_OK)
        return to_error(result);
    return recv(socket, bytes, (size_t)count, MSG_DONTWAIT);
}

bool far_group_has_member(const char *name)
{
    struct cpg_name group_name;
    struct cpg_address members[CPG_MEMBERS_MAX];
    int count = CPG_MEMBERS_MAX;
    cpg_handle_t handle;
    group_name.length = (size_t)snprintf(group_name.value, sizeof(group_name.value), "%s", name);
    if (cpg_initialize(&handle, &(cpg_callbacks_t){.cpg_deliver_fn = NULL}) != CS_OK)
        return false;
    bool has_member =
        cpg_membership_get(handle, &group_name, members, &count) == CS_OK && count > 0;
    cpg_finalize(handle);
    return has_member;
}
