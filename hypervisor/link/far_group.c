// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/far_group.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"

enum { TRIES = 5000, REST_US = 2000 };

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

void far_group_leave(struct far_group *group)
{
    cpg_finalize(group->handle);
}

bool far_group_dispatch(const struct far_group *group)
{
    cs_error_t result;
    do {
        result = cpg_dispatch(group->handle, CS_DISPATCH_ONE_NONBLOCKING);
    } while (result == CS_OK);
    return result == CS_ERR_TRY_AGAIN;
}

static cs_error_t send_once(const struct far_group *group, const struct far_message *message,
                            const void *bytes, size_t count)
{
    struct iovec parts[] = {{(void *)message, sizeof(*message)}, {(void *)bytes, count}};
    cs_error_t result = cpg_mcast_joined(group->handle, CPG_TYPE_AGREED, parts, 2);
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

ssize_t far_group_pass_on(const struct far_group *group, const struct far_message *message,
                          int socket)
{
    uint8_t bytes[FAR_LINE_BYTES_MAX];
    ssize_t count = recv(socket, bytes, sizeof(bytes), MSG_DONTWAIT | MSG_PEEK);
    if (count <= 0)
        return count == 0 ? 0 : -errno;
    cs_error_t result = send_once(group, message, bytes, (size_t)count);
    if (result != CS_OK)
        return result == CS_ERR_TRY_AGAIN ? -EAGAIN : -ENOTCONN;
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
