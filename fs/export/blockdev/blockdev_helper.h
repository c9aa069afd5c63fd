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
#include "fs/export/blockdev/blockdev_node.h"
#include "fs/export/blockdev/blockdev_users.h"

struct blockdev_driver;

enum { BLOCKDEV_LINK_BYTES = 1024 };

enum blockdev_action {
    BLOCKDEV_DO_ADD,     // `number` is that of a former device, to which the link may still lead
    BLOCKDEV_DO_START,   // once the worker has started the queue; creates the link
    BLOCKDEV_DO_RECOVER, // -EBUSY: the kernel has not noticed yet that the old worker is gone
    BLOCKDEV_DO_RESUME,  // once the new worker has started the queue
    BLOCKDEV_DO_RESIZE,
    BLOCKDEV_DO_FIND_USERS,
    // These three open the device, which may wait for its requests: await them with a limit.
    BLOCKDEV_DO_FIND_USE,    // fills `is_open` and `may_be_cached`
    BLOCKDEV_DO_WRITE_CACHE, // waits until the page cache is written back
    BLOCKDEV_DO_DROP_CACHE,
    BLOCKDEV_DO_REMOVE,
    BLOCKDEV_ACTION_COUNT,
};

struct blockdev_order {
    enum blockdev_action action;
    enum blockdev_kind kind;
    uint32_t number; // of the device
    uint32_t tag;    // the worker's half of its label
    pid_t worker;    // the kernel wants to know who serves the device
    uint64_t size_bytes;
    bool is_read_only;
    struct local_socket_access access;
    struct process_identity known; // for blockdev_users_find, as is the next member
    enum blockdev_search search;
    char link[BLOCKDEV_LINK_BYTES];
};

struct blockdev_reply {
    int result;      // -ENODEV: there is no such device
    bool is_of_link; // the error concerns the link
    uint32_t number;
    uint64_t features; // only the driver knows their meaning
    bool can_resize;
    struct blockdev_users users;
    bool is_open;       // by a program, a mount or another device
    bool may_be_cached; // writes may come from a cache or a file system
};

// --- in the worker, on any thread ----------------------------------------------------------------

// Blocks. Returns reply->result, which is -EPIPE if there is no helper.
int blockdev_helper_ask(int helper, const struct blockdev_order *order,
                        struct blockdev_reply *reply);
// The same in two steps. The first returns a socket for the caller to close, or an error. The
// second takes either, and can be repeated after -ETIMEDOUT.
int blockdev_helper_send(int helper, const struct blockdev_order *order);
int blockdev_helper_await(int socket, int timeout_ms, struct blockdev_reply *reply);
// Does not wait for the result.
void blockdev_helper_tell(int helper, const struct blockdev_order *order);

// --- in the helper -------------------------------------------------------------------------------

// The socket for the reply to `*order`; -EAGAIN: no valid order has come; -EPIPE: no worker.
int blockdev_helper_hear(int worker, struct blockdev_order *order);
// In a child of the helper, because the kernel may make it wait.
void blockdev_helper_serve(int reply_socket, const struct blockdev_order *order,
                           const uint8_t format_id[16], const struct blockdev_driver *driver);
