// SPDX-License-Identifier: Apache-2.0
// What both ends of far lines (hypervisor/link/far_line.h) do with corosync.
#pragma once

#include <corosync/cpg.h>
#include <stdbool.h>

#include "hypervisor/link/far_line.h"

struct far_group {
    cpg_handle_t handle;
    int file; // readable: far_group_dispatch has something to do
};

// False: there is no corosync, or it does not answer.
bool far_group_join(struct far_group *group, const char *name, cpg_callbacks_t *callbacks,
                    void *context);
// What far_group_join was given, for its callbacks.
void *far_group_context(cpg_handle_t handle);
// Waits for corosync for two seconds at most.
void far_group_leave(struct far_group *group);
// False: corosync is gone.
bool far_group_dispatch(const struct far_group *group);
// Waits while corosync finds its members anew, or has much to do: ten seconds at most. False: it is
// gone, or took nothing.
bool far_group_send(const struct far_group *group, const struct far_message *message,
                    const void *bytes, size_t count);
// The same for a bare message, without waiting: 0, -EAGAIN or -ENOTCONN.
int far_group_offer(const struct far_group *group, const struct far_message *message);
// Passes on what can be read from `socket`, after `message`. As recv: how much it was; -EAGAIN also
// while corosync takes nothing: it rests for a moment then, and the bytes stay in the socket.
ssize_t far_group_pass_on(const struct far_group *group, const struct far_message *message,
                          int socket);
// Whether any process is in the group. This joins nothing and sends nothing to other nodes.
bool far_group_has_member(const char *name);
