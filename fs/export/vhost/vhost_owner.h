// SPDX-License-Identifier: Apache-2.0
// Turns the messages of a front end into the events that move a migratable disk (rule 61).
//
//   first ring is ready ─► VHOST_STARTING ─► the rings are served, or they wait unserved
//   last ring is taken back ─► VHOST_STOPPED ─► only then GET_VRING_BASE is answered
//
// Messages are always answered, also while the rings wait: QEMU's monitor must stay usable, and
// libvirt ends the source only after the destination has resumed. All on the server's thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct vhost_session;

// Where a guest is in its rings. A migration carries it over: the indices that GET_VRING_BASE
// returned on the source arrive in SET_VRING_BASE on the destination.
struct vhost_position {
    uint64_t digest; // of the number and index of every ring in use; never 0
    bool is_initial; // every index is 0: the driver has just reset the device
    bool is_idle;    // VHOST_STARTING: no request is waiting in a ring
    bool is_logged;  // dirty pages are logged: a migration is under way
};

enum vhost_event {
    VHOST_CONNECTED,
    VHOST_STARTING,
    VHOST_STOPPED,
    VHOST_HUNG_UP, // the front end closed the connection itself; no request is in flight
};

// Handles the event before it returns. For VHOST_STARTING: 0 if the disk has left standby; -ESTALE
// if this position will not get it; after any other error the event is repeated, after -EINPROGRESS
// at short intervals.
typedef int vhost_event_handler(void *context, enum vhost_event event,
                                const struct vhost_position *position);

// One for each connection. Without a handler the functions do nothing.
struct vhost_owner {
    vhost_event_handler *handle;
    void *context;
    uint64_t tried_digest; // of the last VHOST_STARTING since the rings stopped; 0: none
    int retry_ms;          // until vhost_owner_retry is due; 0: it is not
};

// For VHOST_CONNECTED and VHOST_HUNG_UP.
void vhost_owner_report(const struct vhost_owner *owner, enum vhost_event event);
// After a message was handled and before its answer. Both return NULL, or why the front end must be
// disconnected.
const char *vhost_owner_follow(struct vhost_owner *owner, struct vhost_session *session,
                               uint32_t request);
const char *vhost_owner_retry(struct vhost_owner *owner, struct vhost_session *session);
