// SPDX-License-Identifier: Apache-2.0
// Passes a connected front end from one worker to the next during `lunfs restart`, so that it never
// sees a hang-up and does not wait for its reconnect timer.
//
// The session travels as the vhost-user messages that would set it up again, with their
// descriptors, in the buffer of a socket. No private layout has to match between the two builds.
// That socket and the front end's wait in the depot, a SOCK_SEQPACKET pair that the supervisor
// keeps open. Closing them at any point is safe: the front end then reconnects.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct vhost_session;

struct vhost_handover {
    uint64_t inode; // of the export
    int socket;     // to the front end
    int messages;   // to be handled first and not answered; then it is at its end
};

// The session's rings are stopped. It and `socket` stay the caller's. 0; -EOPNOTSUPP: a started
// ring has no inflight region, in which the next worker would find its unanswered requests; -errno.
// Never blocks.
int vhost_handover_put(int depot, uint64_t inode, int socket, const struct vhost_session *session);

// False if the depot is empty. Otherwise the caller owns both descriptors. Never blocks.
bool vhost_handover_take(int depot, struct vhost_handover *handover);
void vhost_handover_close(struct vhost_handover *handover);
