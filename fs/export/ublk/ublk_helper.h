// SPDX-License-Identifier: Apache-2.0
// What the sandboxed worker has the helper do for block exports.
//
//   worker ── order, with a socket for the reply ─► helper ─ fork ─► carries it out, replies
//
// The helper touches only devices whose label names this volume, and creates or removes only links
// to them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/local_socket.h"
#include "fs/export/ublk/ublk_users.h"

enum { UBLK_LINK_BYTES = 1024 };

enum ublk_action {
    UBLK_DO_ADD,     // `number` is that of a former device, to which the link may still lead
    UBLK_DO_START,   // once the worker has fetched all tags; creates the link
    UBLK_DO_RECOVER, // -EBUSY: the kernel has not noticed yet that the old worker is gone
    UBLK_DO_RESUME,  // once the new worker has fetched all tags
    UBLK_DO_RESIZE,
    UBLK_DO_FIND_USERS,
    UBLK_DO_REMOVE,
    UBLK_ACTION_COUNT,
};

struct ublk_order {
    enum ublk_action action;
    uint32_t number; // of the device
    uint32_t tag;    // the worker's half of its label
    pid_t worker;    // the kernel wants to know who serves the device
    uint64_t size_bytes;
    bool is_read_only;
    struct local_socket_access access;
    struct process_identity known; // for ublk_users_find, as is the next member
    bool is_quick;
    char link[UBLK_LINK_BYTES];
};

struct ublk_reply {
    int result;      // -ENODEV: there is no such device
    bool is_of_link; // the error concerns the link
    uint32_t number;
    uint64_t features;
    struct ublk_users users;
};

// --- in the worker, on any thread ----------------------------------------------------------------

// Blocks. Returns reply->result, which is -EPIPE if there is no helper.
int ublk_helper_ask(int helper, const struct ublk_order *order, struct ublk_reply *reply);
// Does not wait for the result.
void ublk_helper_tell(int helper, const struct ublk_order *order);

// --- in the helper -------------------------------------------------------------------------------

// The socket for the reply to `*order`; -EAGAIN: no valid order has come; -EPIPE: no worker.
int ublk_helper_hear(int worker, struct ublk_order *order);
// In a child of the helper, because the kernel may make it wait.
void ublk_helper_serve(int reply_socket, const struct ublk_order *order,
                       const uint8_t format_id[16]);
