// SPDX-License-Identifier: Apache-2.0
// What a worker and its supervisor (supervisor.h) tell each other, over a SOCK_SEQPACKET pair that
// is made for each incarnation. Both ends always run the same build.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct fuse_state_map;

// What the processes of one incarnation get from the supervisor.
struct supervision {
    const struct fuse_state_map *state;
    int socket;                     // the worker's end; all other processes close it
    bool is_mounted;                // an earlier incarnation made the mount
    int depot_entrance, depot_exit; // of fs/export/vhost/vhost_handover.h
};

enum supervisor_message_type {
    SUPERVISOR_MOUNTED = 1, // worker: it made the mount; with /dev/fuse
    SUPERVISOR_TAKE,        // worker: it is ready to serve the existing mount
    SUPERVISOR_CHANNEL,     // the answer to that, with /dev/fuse
    SUPERVISOR_LIVE,        // worker: it serves requests
    SUPERVISOR_RELEASED,    // worker: it reads and answers no more
    SUPERVISOR_RESTART,     // to the worker: leave cleanly, and keep the mount for the next one
    SUPERVISOR_REFUSED,     // worker: it does not, and `text` says why
};

struct supervisor_message {
    uint32_t type;       // enum supervisor_message_type
    int32_t pid;         // of the sender; set by supervisor_link_send
    uint32_t is_forced;  // SUPERVISOR_RESTART
    uint32_t can_hold;   // likewise: the next program knows fs/restart/restart_hold.h
    uint32_t is_overdue; // the incarnation ended because requests had waited for stall-timeout
    char text[240];
};

// `descriptor` is -1 or is sent along. 0 or -errno.
int supervisor_link_send(int socket, const struct supervisor_message *message, int descriptor);
// 1 with a message, and in *descriptor what came with it or -1; 0 if there is none and `waits` is
// false; -EPIPE when the other end is closed; -errno.
int supervisor_link_receive(int socket, bool waits, struct supervisor_message *message,
                            int *descriptor);

// `lunfs restart` connects to this socket of the volume (run_lock.h) and sends one of the two
// requests. The answer is one line: SUPERVISOR_RESTARTED, or why the restart failed.
#define SUPERVISOR_SOCKET_SUFFIX  ".restart"
#define SUPERVISOR_REQUEST        "r"
#define SUPERVISOR_REQUEST_FORCED "f"
#define SUPERVISOR_RESTARTED      "ok"

// While no worker serves the mount, this file of the volume says so in lines for `lunfs nodes`.
#define SUPERVISOR_WAIT_SUFFIX ".waiting"
