// SPDX-License-Identifier: Apache-2.0
// The socket of an exported disk, with a thread of its own: takes one front end after another and
// its messages. It sleeps while a guest does I/O.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/vhost/vhost_owner.h"

struct export_disk;
struct export_queue;
struct local_socket_access;
struct log;
struct vhost_handover;
struct vhost_server;

struct vhost_server_config {
    struct export_disk *disk;
    struct export_queue *const *queues;
    unsigned queue_count;
    const char *path;                         // of the socket; what stands there is removed
    const struct local_socket_access *access; // NULL: ours, with mode 0600
    // Not "": it ends by itself when there is no front end, and nobody has this file's flock(2).
    const char *lock;
    struct log *log;
    // The front end that the previous worker left, or NULL. A server that starts takes its
    // descriptors and puts -1 in their place.
    struct vhost_handover *inherited;
    // On the server's thread, its last word: no front end, no request. vhost_server_free may come.
    void (*ended)(void *context, bool is_abandoned);
    vhost_event_handler *handle_event; // NULL: the disk is never in standby
    void *context;
};

// Makes the socket and starts the thread: 0 or -errno.
int vhost_server_start(const struct vhost_server_config *config, struct vhost_server **out);

// Any thread; none of them waits.

// Hangs up on the front end that is there, and logs why: a constant sentence.
void vhost_server_cut(struct vhost_server *server, const char *why);
// The disk's configuration has changed.
void vhost_server_tell_change(struct vhost_server *server);
bool vhost_server_is_connected(const struct vhost_server *server);
// The process that connected; 0 if none is connected, or it is in another PID namespace.
uint32_t vhost_server_client_pid(const struct vhost_server *server);
// Hangs up, takes the socket away, and ends.
void vhost_server_end(struct vhost_server *server);
// Before vhost_server_end: it then puts the front end into the depot (vhost_handover.h) if it can.
void vhost_server_plan_handover(struct vhost_server *server, int depot, uint64_t inode);

// After `ended`.
void vhost_server_free(struct vhost_server *server);
