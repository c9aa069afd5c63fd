// SPDX-License-Identifier: Apache-2.0
// A machine's control socket: QMP (hypervisor/link/qmp.h) for processes of root's on its node.
// Requests of one client are carried out one after another. A client that does not read what it is
// told has to go, so that nobody waits for it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/link/qmp.h"

struct event_base;
struct side_loop;

enum { CONTROL_SOCKET_CLIENTS_MAX = 32, CONTROL_SOCKET_LATER = 1 << 30, CONTROL_SOCKET_QUEUED };

struct control_socket_config {
    struct event_base *base; // its loop calls us
    const char *path;
    // 0: done; *result, if it is set, is the answer. Less: refused, with a sentence in *why:
    // -CODE_x, or -errno where no code fits, and -ENOSYS if there is no such command. More: it is
    // answered by control_socket_settle or control_socket_fail with that number.
    // CONTROL_SOCKET_LATER: the request comes again after control_socket_resume.
    // CONTROL_SOCKET_QUEUED: it is for another thread, and comes again after
    // control_socket_offer_queued. It is dropped if its client has been gone for a while by then.
    int (*handle)(void *context, const struct qmp_request *request, struct json_object **result,
                  const char **why);
    void *context;
    // The connection of that client (control_socket_get_caller) has ended. May be NULL.
    void (*hear_leave)(void *context, uint64_t client);
    // NULL, or the owner of `base`. The functions that tell or resume clients are then for any
    // thread. They may call `handle`, which may leave that loop while it works, but then
    // must not wait for what another thread answers or resumes.
    struct side_loop *loop;
};

struct control_socket;

// 0 or -errno.
int control_socket_open(const struct control_socket_config *config, struct control_socket **out);
void control_socket_close(struct control_socket *control); // NULL is ignored
// Answers all who wait for `awaited`; 0: all who wait. False if there was nobody.
bool control_socket_settle(struct control_socket *control, int awaited);
// The same, with a result, which stays the caller's.
bool control_socket_answer(struct control_socket *control, int awaited, struct json_object *result);
// The same, with an error.
bool control_socket_fail(struct control_socket *control, int awaited, int code, const char *why);
void control_socket_resume(struct control_socket *control);
void control_socket_offer_queued(struct control_socket *control);
// For `handle`: how long this request has been queued, and how many others are.
uint64_t control_socket_get_waited_ms(const struct control_socket *control);
unsigned control_socket_count_queued(const struct control_socket *control);
// For `handle`: the number of the client that asks, which is not 0 and is never reused.
uint64_t control_socket_get_caller(const struct control_socket *control);
// Tells everyone; `data` is given away and may be NULL.
void control_socket_announce(struct control_socket *control, const char *event,
                             struct json_object *data);
