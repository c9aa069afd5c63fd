// SPDX-License-Identifier: Apache-2.0
// Makes names and attributes durable soon after they change, and files soon after their last writer
// has closed them. The kernel passes neither syncfs(2) nor, before 6.18, sync(2) on, so `cp; mv;
// sync` would otherwise be safe only after 5 s.
//
// The first close after a quiet time starts a commit at once. Further ones share a commit, and
// commits begin 100 ms apart at least, so that unpacking many small files does not flush the LUN
// for each.
#include "fs/fuse/fuse_server_request.h"

#include <sys/param.h>

#include "base/runtime/environment.h"
#include "fs/volume/volume.h"

static const uint64_t commit_gap_ns = 100000000;
static const uint64_t unlock_patience_ns = 1000000000, poll_period_ns = 100000;

static void end_gap(struct environment_timer *timer)
{
    struct fuse_server *server =
        (struct fuse_server *)((char *)timer - offsetof(struct fuse_server, commit_timer));
    wait_queue_wake_all(server->volume->scheduler, &server->commit_gap);
}

static void wait_for_gap(struct fuse_server *server)
{
    struct environment *environment = server->volume->environment;
    if (environment_boot_ns(environment) < server->next_commit_ns) {
        server->commit_timer.fire = end_gap;
        environment_timer_arm(environment, &server->commit_timer, server->next_commit_ns);
        wait_queue_wait(server->volume->scheduler, &server->commit_gap);
        environment_timer_disarm(environment, &server->commit_timer);
    }
    server->next_commit_ns = environment_boot_ns(environment) + commit_gap_ns;
}

// A failure has ended the volume or shows at the next fsync. An unmount commits by itself.
static void commit_closed_files(void *argument)
{
    struct fuse_server *server = argument;
    while (server->needs_commit && !server->is_stopping) {
        wait_for_gap(server);
        server->needs_commit = false;
        if (!server->is_stopping)
            operation_sync_closed_files(server->volume);
        struct intent_log *log = server->volume->intent_log;
        if (log != NULL && intent_log_is_durable(log, server->unlocked_until))
            log->has_lost_lock = false;
    }
    server->is_committing = false;
    wait_queue_wake_all(server->volume->scheduler, &server->idle_waiters);
}

void fuse_server_commit_soon(struct fuse_server *server)
{
    server->needs_commit = true;
    if (server->is_committing || server->is_stopping)
        return;
    server->is_committing = true;
    coroutine_start(server->volume->scheduler, "commit of closed files", commit_closed_files,
                    server);
}

// A program that cares usually calls fsync next, which should not find a commit in its way.
void fuse_server_commit_later(struct fuse_server *server)
{
    uint64_t now_ns = environment_boot_ns(server->volume->environment);
    if (!server->is_committing)
        server->next_commit_ns = MAX(server->next_commit_ns, now_ns + commit_gap_ns / 2);
    fuse_server_commit_soon(server);
}

// A killed process comes here too, so a stalled LUN must not keep it. The changes are then not
// repeated instead.
void fuse_server_commit_for_others(struct fuse_server *server)
{
    struct volume *volume = server->volume;
    struct intent_log *log = volume->intent_log;
    if (log == NULL || __builtin_popcountll(volume->member_slots) < 2)
        return;
    const uint64_t position = log->head;
    const uint64_t end_ns = environment_boot_ns(volume->environment) + unlock_patience_ns;
    while (!intent_log_is_durable(log, position)) {
        if (server->is_stopping || log->has_lost_lock ||
            environment_boot_ns(volume->environment) >= end_ns) {
            server->unlocked_until = MAX(server->unlocked_until, position);
            log->has_lost_lock = true;
            return;
        }
        if (!server->is_committing || !wait_queue_is_empty(&server->commit_gap)) {
            server->next_commit_ns = 0;
            wait_queue_wake_all(volume->scheduler, &server->commit_gap);
            fuse_server_commit_soon(server);
        }
        environment_sleep(volume->environment, poll_period_ns);
    }
}
