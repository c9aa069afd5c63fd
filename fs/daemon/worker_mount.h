// SPDX-License-Identifier: Apache-2.0
// The worker's side of a mount that may outlive it: it makes the mount or takes it over from the
// supervisor (supervisor.h), and gives it back when the incarnation ends or a restart is asked for.
// Core thread.
#pragma once

#include <stdbool.h>

#include "base/runtime/environment.h"
#include "fs/fuse/fuse_state.h"
#include "fs/protocol/supervisor_link.h"

struct cluster;
struct dlm_service;
struct environment_watch;
struct fuse_server;
struct fuse_server_config;
struct volume;
struct worker_context;

struct worker_mount {
    const struct worker_context *context;
    struct environment *environment;
    struct volume *volume;
    struct cluster *cluster; // NULL: none
    struct dlm_service *locks;
    struct fuse_server *server;      // between start and stop
    struct fuse_state_map own_state; // without a supervisor
    struct fuse_state *state;
    struct environment_watch *watch;
    struct environment_timer exit_timer;
    bool is_checking, is_forced; // a request for a restart
    bool next_can_hold;          // fs/restart/restart_hold.h
};

void worker_mount_init(struct worker_mount *mount, const struct worker_context *context,
                       struct environment *environment);
void worker_mount_deinit(struct worker_mount *mount);

// Serves the mount; sets the state of `config`. 0 or a negative error. In a coroutine; waits.
int worker_mount_start(struct worker_mount *mount, struct fuse_server_config *config,
                       struct cluster *cluster, struct dlm_service *locks);
// After the server's `ended`. In a coroutine; waits.
void worker_mount_stop(struct worker_mount *mount);

// Does nothing without a supervisor.
void worker_mount_tell(const struct worker_mount *mount, enum supervisor_message_type type);
// The volume has failed: the mount goes to the supervisor, or answers EIO if there is none.
void worker_mount_fail(struct worker_mount *mount);
// ... and no I/O is in flight any more.
void worker_mount_drained(struct worker_mount *mount);

// Record in the event history that the mount is live, and that it ends in order.
void worker_mount_note_join(const struct worker_mount *mount);
void worker_mount_note_leave(const struct worker_mount *mount);
